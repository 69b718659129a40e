//! Numbers against the standard library's integers and floats.

use proptest::prelude::*;

use crate::number::Number;

const DIGITS_38: i128 = 10_i128.pow(38) - 1;

/// At most 15 digits, which `f64` distinguishes.
const SHORT: &str = r"[+-]?[0159]{1,7}(\.[0159]{0,7})?([eE][+-]?[0-2]{1,2})?";

proptest! {
    #![proptest_config(ProptestConfig { cases: 2_000, ..ProptestConfig::default() })]

    #[test]
    fn integers_of_38_digits_keep_their_order(one in -DIGITS_38 + 1..DIGITS_38, step in -1..=1_i128) {
        let parse = |it: i128| Number::parse(&it.to_string()).unwrap();
        prop_assert_eq!(parse(one + step).cmp(&parse(one)), step.cmp(&0));
    }

    #[test]
    fn short_decimals_are_ordered_like_floats(one in SHORT, other in SHORT) {
        let float = |it: &str| it.parse::<f64>().unwrap();
        let found = Number::parse(&one).unwrap().cmp(&Number::parse(&other).unwrap());
        prop_assert_eq!(Some(found), float(&one).partial_cmp(&float(&other)));
    }

    #[test]
    fn it_accepts_what_a_float_accepts(text in "[-+.eE019é]{0,6}") {
        prop_assert_eq!(Number::parse(&text).is_some(), text.parse::<f64>().is_ok());
    }
}

#[test]
fn an_exponent_of_any_length_keeps_the_order() {
    let huge = "9".repeat(40);
    let texts = [
        format!("-1e{huge}"),
        "0".to_owned(),
        format!("0.01e-{huge}"),
        "1".to_owned(),
        format!("10e{huge}"),
    ];
    assert!(
        texts
            .map(|it| Number::parse(&it).unwrap())
            .is_sorted_by(|one, other| one < other)
    );
}

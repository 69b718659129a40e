//! Invalid patterns and their messages.

use super::support::{RULES, list, verdict};

const TOO_COMPLEX: &str = "Filter policy is too complex";

/// Each line is `PATTERN => MESSAGE`.
const STRUCTURES: &str = r#"
{"a":[1] => failed to parse JSON.
[] => Filter is not an object
{} => Empty objects are not allowed
{"a":{}} => Empty objects are not allowed
{"a":[]} => Empty arrays are not allowed
{"a":{"b":"c"}} => "b" must be an object or an array
{"a":null} => "a" must be an object or an array
{"$or":[]} => Empty arrays are not allowed
{"$or":[{"a":[1]}]} => Unrecognized match type a
{"$or":[{"a":[1]},2]} => Unrecognized match type a
{"$or":[{"a":[1]},{}]} => Empty objects are not allowed
{"$or":[{"a":[1]},{"b":1}]} => "b" must be an object or an array
"#;

/// Each line is `CONDITION => MESSAGE`.
const CONDITIONS: &str = r#"
[1] => Match value must be String, number, true, false, or null
{} => Match expression name not found
{"Prefix":"a"} => Unrecognized match type Prefix
{"prefix":"a","suffix":"b"} => Only one key allowed in match expression
{"prefix":1} => prefix match pattern must be a string
{"suffix":["a"]} => suffix match pattern must be a string
{"equals-ignore-case":null} => equals-ignore-case match pattern must be a string
{"wildcard":{}} => wildcard match pattern must be a string
{"wildcard":"a**"} => Consecutive wildcard characters at pos 2
{"wildcard":"a\\b"} => Invalid escape character at pos 1
{"wildcard":"a\\"} => Invalid escape character at pos 1
{"wildcard":"*a*b*\\*"} => valid
{"wildcard":"*a*b*c*"} => Wildcard pattern can not have more than 3 wildcard characters
{"exists":"true"} => exists match pattern must be either true or false.
{"anything-but":null} => Value of anything-but must be an array or single string/number value.
{"anything-but":[]} => Empty arrays are not allowed
{"anything-but":[true]} => Inside anything but list, start|null|boolean is not supported.
{"anything-but":{"exists":true}} => Unsupported anything-but pattern: exists
{"anything-but":{"anything-but":1}} => Unsupported anything-but pattern: anything-but
{"anything-but":{"suffix":1}} => suffix match pattern must be a string
{"anything-but":{"wildcard":"**"}} => Consecutive wildcard characters at pos 1
{"anything-but":{"prefix":"a","suffix":"b"}} => Only one key allowed in match expression
{"cidr":1} => prefix match pattern must be a string
{"cidr":"x"} => Malformed CIDR, one '/' required
{"cidr":"x/1/2"} => Malformed CIDR, one '/' required
{"cidr":"x/y"} => Malformed CIDR, mask bits must be an integer
{"cidr":"10.0.0/8"} => Nonstandard IP address: 10.0.0
{"cidr":"10.0.0.0/33"} => Malformed CIDR, mask bits must be at most 32
{"cidr":"::/129"} => Malformed CIDR, mask bits must be at most 128
{"numeric":1} => Value of numeric must be an array.
{"numeric":[]} => Invalid member in numeric match: ]
{"numeric":[1.50,">"]} => Invalid member in numeric match: 1.50
{"numeric":["!=","a"]} => Unrecognized numeric range operator: !=
{"numeric":["=","1"]} => Value of equals must be numeric
{"numeric":[">="]} => Value of >= must be numeric
{"numeric":["=",1,2]} => Too many elements in numeric expression
{"numeric":["<",2,">",1]} => Too many elements in numeric expression
{"numeric":[">",1,2]} => Bad value in numeric range: 2
{"numeric":[">",1,">",2]} => Bad numeric range operator: >
{"numeric":[">",1,"<"]} => Value of < must be numeric
{"numeric":[">=",1,"<=",1]} => Bottom must be less than top
{"numeric":[">",1,"<",2,3]} => Too many terms in numeric range expression
"#;

fn rows(table: &str) -> impl Iterator<Item = (&str, &str)> {
    let lines = table.trim().lines();
    lines.map(|line| line.split_once(" => ").unwrap())
}

fn values(count: usize) -> String {
    list(count, |index| index.to_string())
}

#[test]
fn rejects_malformed_structures() {
    for (pattern, message) in rows(STRUCTURES) {
        assert_eq!(verdict(pattern), message, "{pattern}");
    }
}

#[test]
fn rejects_malformed_conditions() {
    for (condition, message) in rows(CONDITIONS) {
        let pattern = format!(r#"{{"k":[{condition}]}}"#);
        assert_eq!(verdict(&pattern), message, "{condition}");
    }
}

#[test]
fn limits_the_size() {
    let of_size = |size: usize| format!(r#"{{"k":["{}"]}}"#, "a".repeat(size - 10));
    assert_eq!(verdict(&of_size(RULES.max_bytes)), "valid");
    assert_eq!(
        verdict(&of_size(RULES.max_bytes + 1)),
        "Filter policy can not be larger than 262144 bytes"
    );
}

#[test]
fn limits_the_leaf_keys_of_each_alternative() {
    let keys = |count| list(count, |index| format!(r#""k{index}":[1]"#));
    let with_or = |count| {
        let (three, second) = (keys(3), keys(count));
        format!(r#"{{"a":[1],"b":{{"c":[1]}},"$or":[{{{three}}},{{{second}}}]}}"#)
    };
    let too_many = "Filter policy can not have more than 5 keys";
    assert_eq!(verdict(&format!("{{{}}}", keys(5))), "valid");
    assert_eq!(verdict(&format!("{{{}}}", keys(6))), too_many);
    assert_eq!(verdict(&with_or(3)), "valid");
    assert_eq!(verdict(&with_or(4)), too_many);
}

#[test]
fn limits_conditions_times_depth() {
    for (template, most) in [
        (r#"{"a":[N]}"#, 150),
        (r#"{"a.b":[N]}"#, 150),
        (r#"{"a":[1,2,3],"b":[N]}"#, 50),
        (r#"{"a":{"b":{"c":[N]},"d":[1]}}"#, 25),
        (r#"{"a":[1,2],"$or":[{"b":[1,2,3,4,5]},{"c":[N]}]}"#, 70),
    ] {
        let with = |count| verdict(&template.replace('N', &values(count)));
        assert_eq!(with(most), "valid", "{template}");
        assert_eq!(with(most + 1), TOO_COMPLEX, "{template}");
    }
}

#[test]
fn limits_wildcard_points() {
    for (condition, most) in [
        (r#"{"wildcard":"a*"}"#, 10),
        (r#"{"anything-but":"a"}"#, 10),
        (r#"{"wildcard":"*a*"}"#, 4),
        (r#"{"wildcard":"*a*b*"}"#, 3),
    ] {
        let with = |count| list(count, |_| condition.to_owned());
        let with = |count| verdict(&format!(r#"{{"k":["literal",{}]}}"#, with(count)));
        assert_eq!(with(most), "valid", "{condition}");
        assert_eq!(with(most + 1), TOO_COMPLEX, "{condition}");
    }
    let eight = list(8, |_| r#"{"wildcard":"a*"}"#.to_owned());
    let two_keys = format!(r#"{{"a":[{eight}],"b":[{eight}]}}"#);
    assert_eq!(verdict(&two_keys), TOO_COMPLEX);
}

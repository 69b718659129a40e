//! Escapes untrusted text, so that it cannot control a terminal or run as a spreadsheet formula.

/// The characters that start a spreadsheet formula.
const FORMULA: [char; 4] = ['=', '+', '-', '@'];

/// C0, DEL, C1, line and paragraph separators, and bidirectional controls.
fn is_control(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}')
        || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

fn escape(text: &str, kept: &[char], escaped: impl Fn(char) -> String) -> String {
    let mut result = String::with_capacity(text.len());
    for character in text.chars() {
        if is_control(character) && !kept.contains(&character) {
            result.push_str(&escaped(character));
        } else {
            result.push(character);
        }
    }
    result
}

/// Escapes all control characters, so the result is a single line.
pub fn line(text: &str) -> String {
    escape(text, &[], |it| it.escape_default().to_string())
}

/// Escapes control characters except line feeds and tabs.
pub fn multiline(text: &str) -> String {
    escape(text, &['\n', '\t'], |it| it.escape_default().to_string())
}

/// Escapes the control characters that JSON allows in strings. The document parses to the same value.
pub fn json(document: &str) -> String {
    escape(document, &['\n'], |it| format!("\\u{:04x}", u32::from(it)))
}

/// Escapes a CSV field, and puts `'` before formulas; numbers are unchanged.
///
/// In many locales spreadsheets split lines at semicolons and ignore our quotes, so a cell can start after each one.
pub fn csv(text: &str) -> String {
    let marker = |cell: &str| {
        let cell = cell.trim_start();
        let is_formula = cell.starts_with(FORMULA) && cell.parse::<f64>().is_err();
        if is_formula { "'" } else { "" }
    };
    let text = line(text);
    let mut cells = text.split(';');
    let mut field = format!("{}{}", marker(&text), cells.next().unwrap_or_default());
    for cell in cells {
        field.extend([";", marker(cell.trim_start_matches([' ', '"'])), cell]);
    }
    field
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    #[test]
    fn escaped_json_has_the_same_value_and_no_control_characters() {
        let text: String = ('\0'..='\u{2100}').flat_map(|it| ['\\', it]).collect();
        let value = json!({ &text: [&text] });
        let escaped = super::json(&format!("{value:#}"));
        assert_eq!(serde_json::from_str::<Value>(&escaped).unwrap(), value);
        assert!(!escaped.replace('\n', "").contains(super::is_control));
    }

    #[test]
    fn no_csv_cell_starts_with_a_formula() {
        for (text, field) in [
            ("x;=1+1", "x;'=1+1"),
            ("x; @A1;\"+A1\"", "x;' @A1;'\"+A1\""),
            (" =1+1", "' =1+1"),
            ("x\t=1+1", "x\\t=1+1"),
            ("-5;A1", "'-5;A1"),
            ("a;b=c;-5;", "a;b=c;-5;"),
            ("+1.5", "+1.5"),
        ] {
            assert_eq!(super::csv(text), field);
        }
    }
}

//! The steps of the SNS tables. A request without an expectation must succeed.
//!
//! ```text
//! topic t {attributes}             a topic of the case's own, FIFO as `t.fifo`: «t» is its ARN, «t.name»
//! queue q {attributes}             likewise: «q» is its URL, «q.arn», «q.name»
//! subscribe s t q {attributes}     «s» is the subscription's ARN; `raw` for one with RawMessageDelivery
//! as bob                           the caller from here on: alice, bob, or nobody for unsigned requests
//! > Action {members}               a request; `sqs:Action` is one to SQS
//!   with X-Amzn-Trace-Id: Root=1   a header
//! http GET TARGET [FORM]           a request as it is sent
//! set t Name text                  sets an attribute of a topic or a subscription
//! publish t {members}              the message is `m` unless one is given
//! < {output}                       the whole output; `<` for no result element
//! <~ {output}                      a part of it, in which null is a member that must be absent
//! ! Code message                   an error, which must leave everything unchanged
//! → text                           short for `! InvalidParameter Invalid parameter: text`
//! has t {attributes}               a part of the attributes of a topic or a subscription
//! gets q [messages]                empties a queue; each message is its body, or a part of its members
//! body q                           the same for one message,
//!   | line                         whose body has these lines
//! token k q Type                   the same for one confirmation, whose token is «k»
//! match attributes {attributes}    publishes to «t», and the message reaches «q»; `miss` if it does not
//! match body text                  the same with a message instead of attributes
//! repeat 100 step                  «n» counts from 1
//! wait 60 s, differ «a» «b», rise «a» «b»
//! ```
//!
//! An object in place of a text stands for a text with that JSON. «sns» and «sqs» begin the ARNs of Alice, «alice» and «bob»
//! are accounts, and «host» is a port that never responds. The other marks are explained in `text`.

use serde_json::{Value, json};

use crate::contract::table::{Expected, json};

/// A step with the lines that belong to it.
#[derive(Default)]
pub struct Step {
    pub line: usize,
    pub text: String,
    pub headers: Vec<(String, String)>,
    pub body_lines: Vec<String>,
    pub expected: Option<Expected>,
    /// Whether only a part of the output is expected.
    pub is_partial: bool,
}

/// Groups the lines of a case.
pub fn read(lines: &[(usize, String)]) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    for (line, text) in lines {
        if !steps.last_mut().is_some_and(|step| step.amend(text)) {
            steps.push(Step {
                line: *line,
                text: text.clone(),
                ..Step::default()
            });
        }
    }
    steps
}

impl Step {
    /// Takes a line if it belongs to this step.
    fn amend(&mut self, text: &str) -> bool {
        let [word, rest] = words(text);
        let error = |shape: &str, message: String| Expected::Error {
            shape: shape.to_owned(),
            message,
        };
        let expected = match word {
            "with" => {
                let (name, value) = rest.split_once(": ").unwrap();
                self.headers.push((name.to_owned(), value.to_owned()));
                return true;
            }
            "|" => {
                self.body_lines.push(rest.to_owned());
                return true;
            }
            "<" if rest.is_empty() => Expected::NoOutput,
            "<" | "<~" => Expected::Output(json(rest)),
            "→" => error("InvalidParameter", format!("Invalid parameter: {rest}")),
            "✗" => error("ValidationException", rest.to_owned()),
            "invalid" => error(
                "InvalidEventPatternException",
                format!("Event pattern is not valid. Reason: {rest}"),
            ),
            "violates" => {
                let [member, rest] = words(rest);
                let end = rest.rfind('\'').map_or("null".len(), |quote| quote + 1);
                let (value, constraint) = (&rest[..end], &rest[end + 1..]);
                let message = format!(
                    "1 validation error detected: Value {value} at '{member}' failed to satisfy constraint: Member must {constraint}"
                );
                error("ValidationException", message)
            }
            "!" => {
                let [code, message] = words(rest);
                error(code, message.to_owned())
            }
            _ => return false,
        };
        self.is_partial = word == "<~";
        self.expected.replace(expected).is_none()
    }
}

/// The first words of a text, and its rest. Missing ones are empty.
pub fn words<const N: usize>(text: &str) -> [&str; N] {
    let mut words = text.splitn(N, ' ');
    std::array::from_fn(|_| words.next().unwrap_or_default())
}

/// A JSON object that may be left out.
pub fn object(text: &str) -> Value {
    if text.is_empty() {
        json!({})
    } else {
        json(text)
    }
}

/// Makes `found` comparable with `expected`: parses texts where JSON is expected, and, if `is_partial`, keeps only the
/// expected members. JSON inside a text is always kept whole.
pub fn project(expected: &Value, found: &Value, is_partial: bool) -> Value {
    match (expected, found) {
        (Value::Object(_), Value::String(text)) => {
            serde_json::from_str(text).unwrap_or(json!(text))
        }
        (Value::Object(expected), Value::Object(members)) => {
            let mut projected = if is_partial { json!({}) } else { found.clone() };
            for (name, expected) in expected {
                let member = members.get(name).unwrap_or(&Value::Null);
                projected[name] = project(expected, member, is_partial);
            }
            projected
        }
        (Value::Array(expected), Value::Array(items)) if expected.len() == items.len() => {
            let pairs = expected.iter().zip(items);
            pairs.map(|it| project(it.0, it.1, is_partial)).collect()
        }
        _ => found.clone(),
    }
}

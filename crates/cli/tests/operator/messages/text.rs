//! Text from senders and endpoints stays text.

use super::Fixture;
use crate::{fake, run};
use serde_json::json;

const CONTROLS: [char; 6] = ['\r', '\u{7f}', '\u{9b}', '\u{61c}', '\u{200f}', '\u{202e}'];

#[test]
fn bodies_are_escaped_unless_raw() {
    let server = Fixture::with_queues(&["q"]);
    let body = format!("{}x;=1+1", String::from_iter(CONTROLS));
    server.ok(&format!("send q {body}"));
    for format in ["json", "csv", "table"] {
        assert!(
            !server.ok(&format!("peek q -o {format}")).contains(CONTROLS),
            "{format}"
        );
    }
    assert!(server.ok("peek q -o csv").ends_with("x;'=1+1"));
    assert_eq!(server.json("peek q")[0]["Body"], body);
    assert_eq!(server.ok("receive q --raw"), body);
}

#[test]
fn the_error_text_of_an_endpoint_is_escaped() {
    let message = format!("\u{1b}[2J\n{}", String::from_iter(CONTROLS));
    let body = json!({ "__type": "x#Denied\u{9b}", "message": message });
    let url = format!(
        "http://{}",
        fake::endpoint("400 Bad Request", &body.to_string())
    );
    let notes = run(&["queue", "list", "--endpoint-url", &url], &[]).notes;
    assert!(
        notes.contains("\\u{1b}[2J\\n") && !notes.contains(CONTROLS),
        "{notes:?}"
    );
}

#[test]
fn send_takes_typed_attributes() {
    let server = Fixture::with_queues(&["q"]);
    server.fails("send q body -a n=1 -a n=2", "specified twice");
    server.fails("send q body -a n:Number=many", "InvalidParameterValue");
    server.ok("send q body --attribute url=a:b=c -a n:Number=3 -a b:Binary.gz=AAE=");
    let expected = json!({
        "url": { "DataType": "String", "StringValue": "a:b=c" },
        "n": { "DataType": "Number", "StringValue": "3" },
        "b": { "DataType": "Binary.gz", "BinaryValue": "AAE=" },
    });
    assert_eq!(server.json("receive q")[0]["MessageAttributes"], expected);
}

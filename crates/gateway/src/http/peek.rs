//! LocalStack's path for peeks. A `ReceiveMessage` there is a request to read messages without receiving them.

use hikyaku_aws::protocol::Input;
use http::Method;
use http::request::Parts;

/// A proxy's prefix may precede it, and `/REGION/ACCOUNT/QUEUE` may follow it.
pub(crate) const PEEK_PATH: &str = "/_aws/sqs/messages";

/// The messages that a peek returns besides the visible ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Peek {
    pub(crate) shows_invisible: bool,
    pub(crate) shows_delayed: bool,
}

impl Peek {
    /// The options of a request to [`PEEK_PATH`]; `None` for any other path.
    pub(crate) fn of(request: &Parts, input: Input<'_>) -> Option<Self> {
        after_peek_path(request.uri.path())?;
        let is_set = |name: &str| {
            let value = match input {
                Input::Query(form) => form.get(name),
                Input::Json(_) | Input::Rest(_) => url_parameter(request, name),
            };
            value.is_some_and(|value| value.eq_ignore_ascii_case("true") || value == "1")
        };
        Some(Self {
            shows_invisible: is_set("ShowInvisible"),
            shows_delayed: is_set("ShowDelayed"),
        })
    }
}

/// The part of a path that follows [`PEEK_PATH`]; `None` for any other path.
pub(crate) fn after_peek_path(path: &str) -> Option<&str> {
    // Nearly all requests have the path `/`, and need no search.
    if path.len() < PEEK_PATH.len() {
        return None;
    }
    let (_, rest) = path.split_once(PEEK_PATH)?;
    (rest.is_empty() || rest.starts_with('/')).then_some(rest)
}

/// The form that a plain `GET` of [`PEEK_PATH`] stands for; `None` for any other request.
pub(crate) fn implied_form(request: &Parts) -> Option<&'static [u8]> {
    let is_plain = request.method == Method::GET
        && after_peek_path(request.uri.path()).is_some()
        && url_parameter(request, "Action").is_none();
    is_plain.then_some(b"Action=ReceiveMessage")
}

fn url_parameter<'a>(request: &'a Parts, name: &str) -> Option<&'a str> {
    let mut parameters = request.uri.query()?.split('&');
    parameters.find_map(|parameter| parameter.strip_prefix(name)?.strip_prefix('='))
}

#[cfg(test)]
mod tests {
    use super::after_peek_path;

    #[test]
    fn the_path_is_found_between_whole_segments() {
        for (path, rest) in [
            ("/_aws/sqs/messages", Some("")),
            ("/_aws/sqs/messages/", Some("/")),
            ("/proxy/_aws/sqs/messages/r/1/q", Some("/r/1/q")),
            ("/_aws/sqs/messages2", None),
            ("/000000000000/messages", None),
            ("/", None),
        ] {
            assert_eq!(after_peek_path(path), rest, "{path}");
        }
    }
}

//! The `destination` column: a queue's name, URL or ARN, or a topic's ARN.

/// Where a row is sent. Requests always go to the configured endpoint, whatever host a URL names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Destination<'a> {
    Queue {
        name: &'a str,
        account: Option<&'a str>,
    },
    QueueUrl(&'a str),
    Topic(&'a str),
}

impl<'a> Destination<'a> {
    /// Any text that is no URL or ARN counts as a queue's name, which the endpoint checks.
    pub(crate) fn parse(text: &'a str) -> Self {
        match text.split(':').collect::<Vec<_>>()[..] {
            ["http" | "https", _, ..] => Self::QueueUrl(text),
            ["arn", _, "sns", ..] => Self::Topic(text),
            ["arn", _, "sqs", _, account, name] => Self::Queue {
                name,
                account: Some(account),
            },
            _ => Self::Queue {
                name: text,
                account: None,
            },
        }
    }

    pub(crate) fn is_fifo(self) -> bool {
        let (Self::Queue { name: text, .. } | Self::QueueUrl(text) | Self::Topic(text)) = self;
        text.trim_end_matches('/').ends_with(".fifo")
    }
}

#[cfg(test)]
mod tests {
    use super::Destination;

    #[test]
    fn distinguishes_names_urls_and_arns() {
        let queue = |name, account| Destination::Queue { name, account };
        let (topic, url) = ("arn:aws:sns:eu:1:a.fifo", "https://host:1/1/a");
        for (text, destination, is_fifo) in [
            ("a.fifo", queue("a.fifo", None), true),
            ("http", queue("http", None), false),
            ("", queue("", None), false),
            ("arn:aws:sqs:eu:1:a.fifo", queue("a.fifo", Some("1")), true),
            (topic, Destination::Topic(topic), true),
            (url, Destination::QueueUrl(url), false),
        ] {
            assert_eq!(Destination::parse(text), destination);
            assert_eq!(destination.is_fifo(), is_fifo);
        }
    }

    #[test]
    fn the_url_of_a_fifo_queue_may_end_with_a_slash() {
        assert!(Destination::parse("https://host/1/a.fifo/").is_fifo());
    }
}

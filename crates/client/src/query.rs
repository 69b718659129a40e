//! The Query protocol of SNS: requests are forms, and responses are XML.
//!
//! The reader finds elements by name. That suffices because SNS escapes `<` in text and has attributes
//! only on the root element.

use std::borrow::Cow;

use bytes::Bytes;

/// The `Content-Type` of a request.
pub const CONTENT_TYPE: &str = "application/x-www-form-urlencoded";

/// The version of the SNS API.
const VERSION: &str = "2010-03-31";

/// The escapes that SNS uses in text, besides numeric ones.
const ENTITIES: [(&str, char); 5] = [
    ("amp", '&'),
    ("lt", '<'),
    ("gt", '>'),
    ("quot", '"'),
    ("apos", '\''),
];

/// The body of an SNS request.
#[derive(Clone, Debug)]
pub struct Form(Vec<u8>);

impl Form {
    /// A form with `Action` and `Version`.
    #[must_use]
    pub fn new(action: &str) -> Self {
        Self::of_version(action, VERSION)
    }

    /// The same for another service that has this protocol.
    pub(crate) fn of_version(action: &str, version: &str) -> Self {
        Self(format!("Action={action}&Version={version}").into_bytes())
    }

    /// Adds a parameter. The value is percent-encoded; the name must need no encoding.
    #[must_use]
    pub fn with(mut self, name: &str, value: &str) -> Self {
        self.plain(name, |out| {
            let encoded = form_urlencoded::byte_serialize(value.as_bytes());
            encoded.for_each(|part| out.extend_from_slice(part.as_bytes()));
        });
        self
    }

    /// Adds the members of a structure that have a value, as `PREFIX.NAME`.
    #[must_use]
    pub fn with_members(self, prefix: &str, members: &[(&str, Option<&str>)]) -> Self {
        members
            .iter()
            .fold(self, |form, (name, value)| match value {
                Some(value) => form.with(&format!("{prefix}.{name}"), value),
                None => form,
            })
    }

    /// Adds the map `Attributes`.
    #[must_use]
    pub fn with_attributes(self, attributes: &[(&str, &str)]) -> Self {
        (1..)
            .zip(attributes)
            .fold(self, |form, (number, (key, value))| {
                form.with(&format!("Attributes.entry.{number}.key"), key)
                    .with(&format!("Attributes.entry.{number}.value"), value)
            })
    }

    /// Adds a parameter whose value needs no encoding.
    pub fn plain(&mut self, name: &str, write: impl FnOnce(&mut Vec<u8>)) {
        self.0.push(b'&');
        self.0.extend_from_slice(name.as_bytes());
        self.0.push(b'=');
        write(&mut self.0);
    }
}

impl From<Form> for Bytes {
    fn from(form: Form) -> Self {
        form.0.into()
    }
}

/// The raw contents of the elements with this name, which must not be nested in each other. Elements
/// written as `<name/>` are skipped.
pub fn elements<'a>(xml: &'a str, name: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    let (start, end) = (format!("<{name}>"), format!("</{name}>"));
    let mut rest = xml;
    std::iter::from_fn(move || {
        let (content, after) = rest.split_once(&start)?.1.split_once(&end)?;
        rest = after;
        Some(content)
    })
}

/// The unescaped text of the first element with this name.
#[must_use]
pub fn text<'a>(xml: &'a str, name: &str) -> Option<Cow<'a, str>> {
    unescape(elements(xml, name).next()?)
}

pub(crate) fn unescape(mut rest: &str) -> Option<Cow<'_, str>> {
    if !rest.contains('&') {
        return Some(Cow::Borrowed(rest));
    }
    let mut text = String::with_capacity(rest.len());
    while let Some((before, escape)) = rest.split_once('&') {
        let (entity, after) = escape.split_once(';')?;
        text.push_str(before);
        text.push(character(entity)?);
        rest = after;
    }
    Some(Cow::Owned(text + rest))
}

fn character(entity: &str) -> Option<char> {
    let Some(number) = entity.strip_prefix('#') else {
        return Some(ENTITIES.iter().find(|(name, _)| *name == entity)?.1);
    };
    let code = match number.strip_prefix('x') {
        Some(digits) => u32::from_str_radix(digits, 16),
        None => number.parse(),
    };
    char::from_u32(code.ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encodes_values_and_numbers_attributes_from_one() {
        let form = Form::new("CreateTopic")
            .with("Name", "a&b=é +")
            .with_attributes(&[("FifoTopic", "true")]);
        assert_eq!(
            Bytes::from(form),
            "Action=CreateTopic&Version=2010-03-31&Name=a%26b%3D%C3%A9+%2B\
             &Attributes.entry.1.key=FifoTopic&Attributes.entry.1.value=true"
        );
    }

    #[test]
    fn reads_elements_and_unescapes_their_text() {
        let xml =
            "<R><m><Id>1</Id></m><m><Id>&lt;a&gt; &amp;&#xD;&#233;!</Id></m><Bad>&x;</Bad></R>";
        let ids: Vec<_> = elements(xml, "m").filter_map(|m| text(m, "Id")).collect();
        assert_eq!(ids, ["1", "<a> &\ré!"]);
        assert_eq!(text(xml, "Bad"), None);
        assert_eq!(text(xml, "Missing"), None);
    }
}

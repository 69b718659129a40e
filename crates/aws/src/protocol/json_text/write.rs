//! Serializes responses to the same bytes as `serde_json`, whose bytewise escaping of strings cannot be replaced.

use serde::ser::{Error as _, Impossible, SerializeMap, SerializeSeq, SerializeStruct};
use serde::{Serialize, Serializer};
use serde_json::{Error, Result};

use super::strings::write_string;

/// The JSON text of a value, in a buffer that starts with this capacity. A value with tuples, enum data or keys that are not strings is left to `serde_json`.
pub(crate) fn to_vec(value: &impl Serialize, capacity: usize) -> Result<Vec<u8>> {
    let mut out = Vec::with_capacity(capacity);
    match value.serialize(Writer(&mut out)) {
        Ok(()) => Ok(out),
        Err(_) => serde_json::to_vec(value),
    }
}

struct Writer<'a>(&'a mut Vec<u8>);

/// An open array or object.
struct Container<'a> {
    out: &'a mut Vec<u8>,
    is_empty: bool,
}

type Unsupported = Impossible<(), Error>;

fn unsupported<T>() -> Result<T> {
    Err(Error::custom("unsupported kind of value"))
}

macro_rules! delegate {
    ($($method:ident($kind:ty),)+) => {
        $(fn $method(self, value: $kind) -> Result<()> {
            serde_json::to_writer(self.0, &value)
        })+
    };
}

impl<'a> Serializer for Writer<'a> {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Container<'a>;
    type SerializeMap = Container<'a>;
    type SerializeStruct = Container<'a>;
    type SerializeTuple = Unsupported;
    type SerializeTupleStruct = Unsupported;
    type SerializeTupleVariant = Unsupported;
    type SerializeStructVariant = Unsupported;

    delegate! {
        serialize_bool(bool), serialize_char(char), serialize_bytes(&[u8]),
        serialize_i8(i8), serialize_i16(i16), serialize_i32(i32), serialize_i64(i64),
        serialize_u8(u8), serialize_u16(u16), serialize_u32(u32), serialize_u64(u64),
        serialize_f32(f32), serialize_f64(f64),
    }

    fn serialize_str(self, text: &str) -> Result<()> {
        write_string(text, self.0);
        Ok(())
    }

    fn serialize_unit(self) -> Result<()> {
        serde_json::to_writer(self.0, &())
    }

    fn serialize_none(self) -> Result<()> {
        self.serialize_unit()
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<()> {
        value.serialize(self)
    }

    fn serialize_unit_struct(self, _: &str) -> Result<()> {
        self.serialize_unit()
    }

    fn serialize_unit_variant(self, _: &str, _: u32, variant: &str) -> Result<()> {
        self.serialize_str(variant)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &str, value: &T) -> Result<()> {
        value.serialize(self)
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Container<'a>> {
        Ok(Container::open(self.0, b'['))
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Container<'a>> {
        Ok(Container::open(self.0, b'{'))
    }

    fn serialize_struct(self, name: &str, _: usize) -> Result<Container<'a>> {
        // This is how `serde_json` marks its raw values.
        if name.starts_with('$') {
            return unsupported();
        }
        self.serialize_map(None)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &str,
        _: u32,
        _: &str,
        _: &T,
    ) -> Result<()> {
        unsupported()
    }

    fn serialize_tuple(self, _: usize) -> Result<Unsupported> {
        unsupported()
    }

    fn serialize_tuple_struct(self, _: &str, _: usize) -> Result<Unsupported> {
        unsupported()
    }

    fn serialize_tuple_variant(self, _: &str, _: u32, _: &str, _: usize) -> Result<Unsupported> {
        unsupported()
    }

    fn serialize_struct_variant(self, _: &str, _: u32, _: &str, _: usize) -> Result<Unsupported> {
        unsupported()
    }
}

impl<'a> Container<'a> {
    fn open(out: &'a mut Vec<u8>, bracket: u8) -> Self {
        out.push(bracket);
        Self {
            out,
            is_empty: true,
        }
    }

    fn separate(&mut self) {
        if !std::mem::take(&mut self.is_empty) {
            self.out.push(b',');
        }
    }
}

impl SerializeSeq for Container<'_> {
    type Ok = ();
    type Error = Error;

    fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        self.separate();
        value.serialize(Writer(self.out))
    }

    fn end(self) -> Result<()> {
        self.out.push(b']');
        Ok(())
    }
}

impl SerializeMap for Container<'_> {
    type Ok = ();
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<()> {
        self.serialize_element(key)?;
        match self.out.last() {
            Some(b'"') => Ok(()),
            _ => unsupported(),
        }
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        self.out.push(b':');
        value.serialize(Writer(self.out))
    }

    fn end(self) -> Result<()> {
        self.out.push(b'}');
        Ok(())
    }
}

impl SerializeStruct for Container<'_> {
    type Ok = ();
    type Error = Error;

    #[inline]
    fn serialize_field<T: Serialize + ?Sized>(
        &mut self,
        name: &'static str,
        value: &T,
    ) -> Result<()> {
        debug_assert!(!name.contains(['"', '\\']), "member names need no escapes");
        self.separate();
        self.out.push(b'"');
        self.out.extend_from_slice(name.as_bytes());
        self.out.push(b'"');
        self.serialize_value(value)
    }

    fn end(self) -> Result<()> {
        SerializeMap::end(self)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde::Serialize;
    use serde_json::{Value, json};

    use super::{Writer, to_vec};

    #[derive(Serialize)]
    struct Response {
        absent: Option<u8>,
        present: Option<Value>,
    }

    #[test]
    fn writes_what_serde_json_writes() {
        let response = Response {
            absent: None,
            present: Some(json!({ "a\"": [1, -2, 0.5, true, "\n", [], {}], "b": null })),
        };
        let mut written = Vec::new();
        response.serialize(Writer(&mut written)).unwrap();
        assert_eq!(written, serde_json::to_vec(&response).unwrap());
    }

    #[test]
    fn leaves_other_kinds_of_values_to_serde_json() {
        assert_eq!(to_vec(&(1, "a"), 0).unwrap(), br#"[1,"a"]"#);
        assert_eq!(to_vec(&BTreeMap::from([(1, 2)]), 0).unwrap(), br#"{"1":2}"#);
    }
}

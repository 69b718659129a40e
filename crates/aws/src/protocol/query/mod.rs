//! The Query protocol: requests as forms, responses as XML.
//!
//! It has the same content as the JSON protocol in another form. The same request structs are read,
//! by a deserializer over the parameters of a [`Form`]; the same answer structs are written, by a
//! serializer to XML. The service supplies the names that differ, through
//! [`ApiAction::query_name`](crate::action::ApiAction::query_name): lists and maps are flattened under a singular
//! name, so `Attributes` becomes `Attribute.1.Name` and `Attribute.1.Value`.
//!
//! A client that accepts `application/json` gets the tree of the XML as JSON instead, which older
//! clients of AWS rely on; it is neither the XML nor the JSON protocol.

mod form;
mod names;
mod read;
mod reply;
mod tree;
mod write;

pub use form::Form;
pub use names::{KEY_NAMES, QueryName, Shape};
pub(crate) use read::from_form;
pub(crate) use tree::to_tree;
pub(crate) use write::to_xml;

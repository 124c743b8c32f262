//! `format.dns1123Label().validate(text)`: Kubernetes' named string formats and what they say of a bad string.

use balsa_units::text::{dns1035_problems, label_problems, label_value_problems, qualified_name_problems, subdomain_problems};
use base64::Engine;

use crate::error::EvalError;
use crate::functions::{Args, Line};
use crate::kube::url::Url;
use crate::value::Value;

/// A named format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Label,
    LabelPrefix,
    Subdomain,
    SubdomainPrefix,
    OldLabel,
    OldLabelPrefix,
    QualifiedName,
    LabelValue,
    Uri,
    Uuid,
    Byte,
    Date,
    DateTime,
}

const NAMES: [(&str, Format); 13] = [
    ("dns1123Label", Format::Label),
    ("dns1123LabelPrefix", Format::LabelPrefix),
    ("dns1123Subdomain", Format::Subdomain),
    ("dns1123SubdomainPrefix", Format::SubdomainPrefix),
    ("dns1035Label", Format::OldLabel),
    ("dns1035LabelPrefix", Format::OldLabelPrefix),
    ("qualifiedName", Format::QualifiedName),
    ("labelValue", Format::LabelValue),
    ("uri", Format::Uri),
    ("uuid", Format::Uuid),
    ("byte", Format::Byte),
    ("date", Format::Date),
    ("datetime", Format::DateTime),
];

pub(crate) const LINES: &[Line] = &[
    ("format.named", "string->optional(namedformat)", |args| {
        let name = args.text(0)?;
        let found = NAMES.iter().find(|(known, _)| **known == *name);
        Ok(found.map_or_else(Value::none, |(_, format)| Value::some(Value::Format(*format))))
    }),
    ("format.dns1123Label", "->namedformat", |_| Ok(Value::Format(Format::Label))),
    ("format.dns1123LabelPrefix", "->namedformat", |_| Ok(Value::Format(Format::LabelPrefix))),
    ("format.dns1123Subdomain", "->namedformat", |_| Ok(Value::Format(Format::Subdomain))),
    ("format.dns1123SubdomainPrefix", "->namedformat", |_| Ok(Value::Format(Format::SubdomainPrefix))),
    ("format.dns1035Label", "->namedformat", |_| Ok(Value::Format(Format::OldLabel))),
    ("format.dns1035LabelPrefix", "->namedformat", |_| Ok(Value::Format(Format::OldLabelPrefix))),
    ("format.qualifiedName", "->namedformat", |_| Ok(Value::Format(Format::QualifiedName))),
    ("format.labelValue", "->namedformat", |_| Ok(Value::Format(Format::LabelValue))),
    ("format.uri", "->namedformat", |_| Ok(Value::Format(Format::Uri))),
    ("format.uuid", "->namedformat", |_| Ok(Value::Format(Format::Uuid))),
    ("format.byte", "->namedformat", |_| Ok(Value::Format(Format::Byte))),
    ("format.date", "->namedformat", |_| Ok(Value::Format(Format::Date))),
    ("format.datetime", "->namedformat", |_| Ok(Value::Format(Format::DateTime))),
    ("validate", ".namedformat,string->optional(list(string))", validate),
];

fn validate(args: &mut Args<'_>) -> Result<Value, EvalError> {
    let text = args.scanned(1)?;
    let Value::Format(format) = args.value(0)? else { return Err(EvalError::no_overload()) };
    let found = format.problems(&text);
    Ok(if found.is_empty() { Value::none() } else { Value::some(Value::strings(found)) })
}

impl Format {
    /// Its name.
    pub fn name(self) -> &'static str {
        NAMES.iter().find(|(_, format)| *format == self).map_or("", |(name, _)| name)
    }

    /// What is wrong with a text; nothing when it is well-formed.
    pub fn problems(self, text: &str) -> Vec<String> {
        let one = |fits: bool, message: &str| if fits { Vec::new() } else { vec![message.to_owned()] };
        match self {
            Self::Label => label_problems(text),
            Self::LabelPrefix => label_problems(&masked(text)),
            Self::Subdomain => subdomain_problems(text),
            Self::SubdomainPrefix => subdomain_problems(&masked(text)),
            Self::OldLabel => dns1035_problems(text),
            Self::OldLabelPrefix => dns1035_problems(&masked(text)),
            Self::QualifiedName => qualified_name_problems(text),
            Self::LabelValue => label_value_problems(text),
            Self::Uri => Url::parse(text).err().into_iter().collect(),
            Self::Uuid => one(uuid(text), "does not match the UUID format"),
            Self::Byte => one(
                base64::engine::general_purpose::STANDARD.decode(text).is_ok() && !text.is_empty(),
                "invalid base64",
            ),
            Self::Date => one(text.len() == 10 && text.parse::<jiff::civil::Date>().is_ok(), "invalid date"),
            Self::DateTime => one(crate::functions::time::parse_timestamp(text).is_some(), "invalid datetime"),
        }
    }
}

/// A prefix may end with a dash, which the generated part comes behind.
fn masked(text: &str) -> String {
    match text.strip_suffix('-') {
        Some(rest) if !rest.is_empty() => format!("{rest}a"),
        _ => text.to_owned(),
    }
}

fn uuid(text: &str) -> bool {
    let digits: Vec<u8> = text.bytes().filter(|c| *c != b'-').collect();
    let dashes: Vec<usize> = text.bytes().enumerate().filter(|(_, c)| *c == b'-').map(|(at, _)| at).collect();
    digits.len() == 32 && digits.iter().all(u8::is_ascii_hexdigit) && (dashes.is_empty() || dashes == [8, 13, 18, 23])
}

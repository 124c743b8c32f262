//! The events of libyaml's parser, one at a time. It is the parser inside serde_yaml_ng, so both read a text alike.

#![allow(unsafe_code, reason = "the library has only libyaml's C interface")]

use std::ffi::CStr;
use std::marker::PhantomData;
use std::mem::MaybeUninit;

pub type Anchor = Vec<u8>;

/// `bytes` is the length of a value's tag and text.
pub enum Event {
    Scalar {
        anchor: Option<Anchor>,
        bytes: usize,
    },
    /// Of a list or a map.
    Start {
        anchor: Option<Anchor>,
        bytes: usize,
    },
    End,
    Alias(Anchor),
    Other,
}

/// Ends with the text, or at its first error.
pub struct Events<'a> {
    /// Initialized, and never moved: it points to itself.
    parser: *mut unsafe_libyaml::yaml_parser_t,
    text: PhantomData<&'a str>,
}

impl<'a> Events<'a> {
    pub fn new(text: &'a str) -> Self {
        let parser: *mut unsafe_libyaml::yaml_parser_t = Box::into_raw(Box::<unsafe_libyaml::yaml_parser_t>::new_uninit()).cast();
        // SAFETY: the pointer has room for a parser, which is initialized first. The text outlives it.
        unsafe {
            assert!(unsafe_libyaml::yaml_parser_initialize(parser).ok, "out of memory");
            unsafe_libyaml::yaml_parser_set_encoding(parser, unsafe_libyaml::YAML_UTF8_ENCODING);
            unsafe_libyaml::yaml_parser_set_input_string(parser, text.as_ptr(), text.len() as u64);
        }
        Self { parser, text: PhantomData }
    }
}

impl Iterator for Events<'_> {
    type Item = Event;

    fn next(&mut self) -> Option<Event> {
        let mut event = MaybeUninit::<unsafe_libyaml::yaml_event_t>::uninit();
        // SAFETY: the parser is initialized. It fills the event if it succeeds, and the event is deleted once, after it was read.
        unsafe {
            if unsafe_libyaml::yaml_parser_parse(self.parser, event.as_mut_ptr()).fail {
                return None;
            }
            let read = read(event.assume_init_ref());
            unsafe_libyaml::yaml_event_delete(event.as_mut_ptr());
            read
        }
    }
}

impl Drop for Events<'_> {
    fn drop(&mut self) {
        // SAFETY: `new` made the parser in a box of this size, and nothing uses it afterwards.
        unsafe {
            unsafe_libyaml::yaml_parser_delete(self.parser);
            drop(Box::from_raw(self.parser.cast::<MaybeUninit<unsafe_libyaml::yaml_parser_t>>()));
        }
    }
}

/// # Safety
/// The parser has filled the event, and it has not been deleted.
unsafe fn read(event: &unsafe_libyaml::yaml_event_t) -> Option<Event> {
    // SAFETY: the type says which member of the union is set. Its anchors and tags are null, or end with a zero byte.
    unsafe {
        let text = |pointer: *mut u8| (!pointer.is_null()).then(|| CStr::from_ptr(pointer.cast()).to_bytes().to_vec());
        let length = |pointer| text(pointer).map_or(0, |text| text.len());
        let data = &event.data;
        Some(match event.type_ {
            unsafe_libyaml::YAML_SCALAR_EVENT => {
                Event::Scalar { anchor: text(data.scalar.anchor), bytes: length(data.scalar.tag) + data.scalar.length as usize }
            }
            unsafe_libyaml::YAML_SEQUENCE_START_EVENT => {
                Event::Start { anchor: text(data.sequence_start.anchor), bytes: length(data.sequence_start.tag) }
            }
            unsafe_libyaml::YAML_MAPPING_START_EVENT => {
                Event::Start { anchor: text(data.mapping_start.anchor), bytes: length(data.mapping_start.tag) }
            }
            unsafe_libyaml::YAML_SEQUENCE_END_EVENT | unsafe_libyaml::YAML_MAPPING_END_EVENT => Event::End,
            unsafe_libyaml::YAML_ALIAS_EVENT => Event::Alias(text(data.alias.anchor)?),
            unsafe_libyaml::YAML_STREAM_END_EVENT | unsafe_libyaml::YAML_NO_EVENT => return None,
            _ => Event::Other,
        })
    }
}

//! Parses one `.proto` file, and keeps only what matters on the wire.
//!
//! Options and extensions are removed, so the files that define them may be absent. protox knows no editions, so an
//! edition is read as proto3 with its own default for the presence of fields.

use prost_reflect::prost_types::field_descriptor_proto::Label;
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, EnumOptions, FieldDescriptorProto, FileDescriptorProto,
    UninterpretedOption,
};
use protox::Error;
use protox::file::File;
use std::path::Path;

const EDITION_LIMIT: &str = "an edition is read only as far as proto3 can say the same";

/// Reads the file at `path`, which others import as `name`.
pub(super) fn read(name: &str, path: &Path) -> Result<FileDescriptorProto, Error> {
    let unreadable = |why: String| Error::new(format!("cannot read {}: {why}", path.display()));
    let bytes = std::fs::read(path).map_err(|error| unreadable(error.to_string()))?;
    // Comments may have any encoding, and a name with a replacement character is refused.
    parse(name, &history::decode_lossy(&bytes))
}

fn parse(name: &str, text: &str) -> Result<FileDescriptorProto, Error> {
    let Some(edition) = text.lines().find_map(edition_statement) else {
        return simplify(File::from_source(name, text)?.into(), false);
    };
    let text = text.replace(edition, r#"syntax = "proto3""#);
    let file = File::from_source(name, &text);
    simplify(file.map_err(|error| Error::new(format!("{error:?}; {EDITION_LIMIT}")))?.into(), true)
}

/// Returns the statement `edition = "2023"` if a line begins with it.
fn edition_statement(line: &str) -> Option<&str> {
    let (statement, _) = line.trim_start().split_once(';')?;
    let value = statement.strip_prefix("edition")?.trim_start().strip_prefix('=')?;
    value.trim_start().starts_with(['"', '\'']).then_some(statement)
}

fn simplify(mut file: FileDescriptorProto, is_edition: bool) -> Result<FileDescriptorProto, Error> {
    let options = file.options.take().unwrap_or_default().uninterpreted_option;
    let has_presence = is_edition && presence(&options)?.unwrap_or(true);
    for message in &mut file.message_type {
        simplify_message(message, has_presence)?;
    }
    file.enum_type.iter_mut().for_each(simplify_enum);
    file.extension.clear();
    for service in &mut file.service {
        service.options = None;
        service.method.iter_mut().for_each(|method| method.options = None);
    }
    Ok(file)
}

/// `has_presence` is whether an edition gives presence to the fields that do not say otherwise.
fn simplify_message(message: &mut DescriptorProto, has_presence: bool) -> Result<(), Error> {
    if let Some(options) = &mut message.options {
        options.uninterpreted_option.clear();
        if options.map_entry() {
            return Ok(());
        }
    }
    for field in &mut message.field {
        let options = field.options.take().unwrap_or_default().uninterpreted_option;
        let is_single = field.label() == Label::Optional && field.oneof_index.is_none();
        if presence(&options)?.unwrap_or(has_presence) && is_single {
            field.proto3_optional = Some(true);
        }
    }
    separate_names(&mut message.field);
    message.extension.clear();
    message.extension_range.clear();
    message.oneof_decl.iter_mut().for_each(|oneof| oneof.options = None);
    message.enum_type.iter_mut().for_each(simplify_enum);
    message.nested_type.iter_mut().try_for_each(|nested| simplify_message(nested, has_presence))
}

fn simplify_enum(values: &mut EnumDescriptorProto) {
    if let Some(options) = &mut values.options {
        *options = EnumOptions { allow_alias: Some(true), ..EnumOptions::default() };
    }
    values.value.iter_mut().for_each(|value| value.options = None);
}

/// Returns whether the features of an edition give presence to fields, if they say so.
fn presence(options: &[UninterpretedOption]) -> Result<Option<bool>, Error> {
    let feature = |name: &str| {
        let is_it = |option: &&UninterpretedOption| {
            option.name.iter().map(|part| part.name_part.as_str()).eq(["features", name])
        };
        options.iter().find(is_it).map(UninterpretedOption::identifier_value)
    };
    if feature("message_encoding") == Some("DELIMITED") {
        return Err(Error::new(format!("a message is `DELIMITED`, but {EDITION_LIMIT}")));
    }
    Ok(feature("field_presence").map(|value| value != "IMPLICIT"))
}

/// Renames the later of two fields such as `term` and `Term`, which only protox refuses. Each keeps its name in JSON,
/// so a system file can use the names of the `.proto` file.
fn separate_names(fields: &mut [FieldDescriptorProto]) {
    let folded =
        Vec::from_iter(fields.iter().map(|field| field.name().to_lowercase().replace('_', "")));
    for (index, field) in fields.iter_mut().enumerate() {
        let is_later = folded[..index].contains(&folded[index]);
        if is_later || folded[index + 1..].contains(&folded[index]) {
            field.json_name.clone_from(&field.name);
        }
        if is_later {
            field.name = Some(format!("{}_field_{}", field.name(), field.number()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::json;
    use super::*;
    use prost_reflect::{DescriptorPool, MessageDescriptor};
    use serde_json::json;

    fn message(text: &str) -> MessageDescriptor {
        let mut pool = DescriptorPool::new();
        pool.add_file_descriptor_proto(parse("a.proto", text).unwrap()).unwrap();
        pool.get_message_by_name("M").unwrap()
    }

    #[test]
    fn an_edition_decides_which_fields_have_presence() {
        let fields = "message M { int32 a = 1; int32 b = 2 [features.field_presence = IMPLICIT];
            int32 c = 3 [features.field_presence = EXPLICIT]; repeated int32 d = 4; }";
        for (option, has_default) in
            [("", true), ("option features.field_presence = IMPLICIT;", false)]
        {
            let message = message(&format!("edition = '2023'; {option} {fields}"));
            let found = Vec::from_iter(message.fields().map(|field| field.supports_presence()));
            assert_eq!(
                found,
                [has_default, false, true, false],
                "`a` follows the file, `b` and `c` their own options, and a list has no presence"
            );
        }

        let error = parse("a.proto", "edition = '2023';\nmessage M { int32 a = 1 [default = 2]; }");
        assert!(error.unwrap_err().to_string().ends_with(EDITION_LIMIT));
    }

    #[test]
    fn similar_names_stay_apart_and_a_required_field_must_be_named() {
        let proto3 = message("syntax = 'proto3'; message M { int32 term = 1; int32 Term = 2; }");
        assert_eq!(
            json::encode(&proto3, &json!({"term": 5, "Term": 6})).unwrap(),
            // Each field is a tag, which is 8 times its number here, and then its value.
            [8, 5, 16, 6],
            "fields 1 and 2 each get their own value"
        );

        let proto2 =
            message("message M { required int32 node_id = 1; optional int32 nodeId = 2; }");
        assert_eq!(
            json::encode(&proto2, &json!({"node_id": 5, "nodeId": 6})).unwrap(),
            [8, 5, 16, 6]
        );

        let error = json::encode(&proto2, &json!({"nodeId": 6})).unwrap_err();
        assert_eq!(error, "`M` requires the field `node_id`");
    }
}

//! Generates the protobuf types from `proto/`. The compiler is a Rust library, so the build needs no `protoc`.

use protox::prost_reflect::prost_types::field_descriptor_proto::Type;

const SCHEMAS: [&str; 4] = [
    "baton/admin/v1/admin.proto",
    "baton/v1/engine.proto",
    "evnode/admin/v1/control.proto",
    "evnode/v1/execution.proto",
];

/// The packages of the control API, whose messages also have a JSON form.
const CONTROL_PACKAGES: [&str; 2] = [".baton.admin.v1", ".evnode.admin.v1"];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=proto");
    let mut config = prost_build::Config::new();
    config
        .bytes(["."])
        .extern_path(".google.protobuf.Timestamp", "crate::wire::proto::Timestamp")
        .extern_path(".google.protobuf.Value", "crate::wire::control::Json");
    for package in CONTROL_PACKAGES {
        config
            .message_attribute(package, "#[derive(serde::Serialize, serde::Deserialize)]")
            .message_attribute(package, r#"#[serde(default, deny_unknown_fields, rename_all = "camelCase")]"#)
            .field_attribute(package, r#"#[serde(with = "crate::wire::control::field")]"#);
    }
    let mut schemas = protox::compile(SCHEMAS, ["proto"])?;
    for file in schemas.file.iter_mut().filter(|file| SCHEMAS.contains(&file.name())) {
        // Messages without fields get no type of their own, and enums are plain numbers.
        for message in file.message_type.iter().filter(|message| message.field.is_empty()) {
            config.extern_path(format!(".{}.{}", file.package(), message.name()), "()");
        }
        file.enum_type.clear();
        for field in file.message_type.iter_mut().flat_map(|message| &mut message.field) {
            if field.r#type() == Type::Enum {
                field.set_type(Type::Int32);
            }
            // A deprecation addresses the authors of engines. The node must still read the field.
            if let Some(options) = &mut field.options {
                options.deprecated = None;
            }
        }
    }
    Ok(config.compile_fds(schemas)?)
}

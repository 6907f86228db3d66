//! The inputs of an operation: its parameters and its request body.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};

use super::{
    document::Node,
    operation::Operation,
    responses,
    schemas::{self, SchemaDependencies, Translator},
};
use crate::{
    file::{BodyFormat, Encoding, Parameter, Place, Remote, Style},
    http::{
        media::{self, Media},
        request::{BODY, MEDIA_TYPE},
        response::RAW_RESPONSE,
    },
    proposal::truncate_text,
};

/// Headers that the bridge sets itself. OpenAPI specifies that parameters for the first two are ignored.
const OWN_HEADERS: [&str; 5] = [
    "content-type",
    "authorization",
    "content-length",
    "transfer-encoding",
    "host",
];

#[derive(Default)]
pub struct Inputs {
    pub schema: Value,
    pub parameters: BTreeMap<String, Parameter>,
    pub bodies: Vec<BodyFormat>,
    pub accepts_idempotency_key: bool,
    /// The `Accept` header, if the operation declares it as a parameter.
    pub accept: Option<String>,
    pub notes: BTreeSet<String>,
}

struct Builder<'a, 'b> {
    operation: &'b Operation<'a>,
    translator: &'b mut Translator<'a>,
    dependencies: SchemaDependencies,
    properties: Map<String, Value>,
    required: BTreeSet<String>,
    inputs: Inputs,
}

/// Describes the inputs of an operation. Excludes parameters that `server` supplies as credentials and those listed
/// in `omitted`.
pub fn describe<'a>(
    operation: &Operation<'a>,
    translator: &mut Translator<'a>,
    server: &Remote,
    omitted: &[String],
) -> Result<Inputs, String> {
    let mut builder = Builder {
        operation,
        translator,
        dependencies: SchemaDependencies::default(),
        properties: Map::new(),
        required: BTreeSet::new(),
        inputs: Inputs::default(),
    };
    let mut form = Vec::new();
    for parameter in operation.parameters()? {
        let name = parameter.text("name").ok_or("a parameter has no name")?;
        let is_named = |other: &str| other.eq_ignore_ascii_case(name);
        match parameter.text("in").unwrap_or_default() {
            "path" => builder.parameter(name, Place::Path, parameter)?,
            "body" => builder.swagger_body(parameter)?,
            _ if omitted.iter().any(|it| it == name) => {}
            "query" | "header" if server.personal.key_name().is_some_and(is_named) => {}
            "query" if server.query.contains_key(name) => {}
            "query" => builder.parameter(name, Place::Query, parameter)?,
            "header" if is_named("idempotency-key") => {
                builder.inputs.accepts_idempotency_key = true;
            }
            "header" if OWN_HEADERS.into_iter().any(is_named) => {}
            "header" if server.headers.keys().any(|it| is_named(it)) => {}
            "header" if is_named("accept") => builder.accept(name, parameter)?,
            "header" => builder.parameter(name, Place::Header, parameter)?,
            "cookie" => builder.parameter(name, Place::Cookie, parameter)?,
            "formData" => form.push((name, parameter)),
            other => {
                return Err(format!(
                    "the parameter `{name}` has the invalid location `{other}`"
                ));
            }
        }
    }
    builder.swagger_form(&form)?;
    if let Some(body) = operation.node.get("requestBody") {
        let body = body.resolved()?;
        let content = body.section("content")?.into_iter().flat_map(Node::fields);
        let content = content.map(|(name, it)| (name, it.get("schema"), it.get("encoding")));
        builder.body(body, content.collect())?;
    }
    builder.finish()
}

/// A media type with its schema and its `encoding` object.
type Content<'a> = (&'a str, Option<Node<'a>>, Option<Node<'a>>);

impl<'a> Builder<'a, '_> {
    fn parameter(&mut self, name: &str, place: Place, node: Node<'a>) -> Result<(), String> {
        if place == Place::Path && !self.operation.path.contains(&format!("{{{name}}}")) {
            let message =
                format!("the path parameter `{name}` is ignored: the path does not use it");
            self.dependencies.notes.insert(message);
            return Ok(());
        }
        let (schema, encoding) = if self.operation.is_swagger() {
            let schema = node.get("schema").unwrap_or(node);
            (Some(schema), collection_format(node, place))
        } else if let Some((media_type, content)) = node.entries("content").next() {
            let encoding = Encoding {
                content_type: Some(media_type.to_owned()),
                ..Encoding::default()
            };
            (content.get("schema"), encoding)
        } else {
            (node.get("schema"), encoding(node)?)
        };
        let schema = self.schema(schema, false)?;
        let parameter = Parameter {
            place,
            name: name.to_owned(),
            encoding,
        };
        self.add(
            parameter,
            add_description(schema, node),
            node.is_true("required"),
        );
        Ok(())
    }

    /// Applies an `Accept` parameter. OpenAPI 3 ignores it, but APIs use it to require a version. If it is required and
    /// allows several values, it also becomes an optional input.
    fn accept(&mut self, name: &str, node: Node<'a>) -> Result<(), String> {
        let schema = node.get("schema").map_or(Ok(node), Node::resolved)?;
        let choices: Vec<&str> = schema
            .items("enum")
            .filter_map(|it| it.value.as_str())
            .collect();
        let is_json = |media_type: &str| Media::of(media_type) == Media::Json;
        let declared = [
            schema.text("const"),
            schema.text("default"),
            choices.iter().copied().find(|it| is_json(it)),
            choices.first().copied(),
            schema.text("example"),
            node.text("example"),
        ];
        let value = declared.into_iter().flatten().next();
        let is_required = node.is_true("required");
        self.inputs.accept = value
            .filter(|it| is_required || is_json(it))
            .map(str::to_owned);
        if is_required && choices.len() != 1 && schema.text("const").is_none() {
            let parameter = Parameter {
                place: Place::Header,
                name: name.to_owned(),
                encoding: Encoding::default(),
            };
            let schema = self.schema(Some(schema), false)?;
            self.add(parameter, add_description(schema, node), false);
        }
        Ok(())
    }

    fn add(&mut self, parameter: Parameter, mut schema: Value, is_required: bool) {
        // Plans treat a field that starts with `$` as an expression, so `$filter` becomes `filter`.
        let mut input = parameter.name.trim_start_matches('$').to_owned();
        while ["", BODY, MEDIA_TYPE].contains(&input.as_str())
            || self.properties.contains_key(&input)
        {
            input = format!("{input}_{}", parameter.place.as_str());
        }
        // Descriptions elsewhere in the document refer to the parameter by its own name.
        if input != parameter.name
            && let Some(fields) = schema.as_object_mut()
        {
            let about = fields.get("description").and_then(Value::as_str);
            let text = format!(
                "The parameter `{}`. {}",
                parameter.name,
                about.unwrap_or_default()
            );
            fields.insert("description".to_owned(), text.trim_end().into());
        }
        if is_required || parameter.place == Place::Path {
            self.required.insert(input.clone());
        }
        self.properties.insert(input.clone(), schema);
        self.inputs.parameters.insert(input, parameter);
    }

    fn body(&mut self, body: Node<'a>, mut content: Vec<Content<'a>>) -> Result<(), String> {
        // An XML or other raw representation of an object is redundant if the object can be sent as structured
        // data.
        let is_structured = |(name, schema, _): &Content| media_of(name, *schema).0 != Media::Raw;
        if content.iter().any(is_structured) {
            content.retain(|it| is_structured(it) || !it.1.is_some_and(is_object));
        }
        content.sort_by_key(|(name, schema, _)| media_of(name, *schema).0);
        let mut schemas = Vec::new();
        for (name, schema, encodings) in content {
            let (media, media_type) = media_of(name, schema);
            let fields = schema.map(schemas::fields).unwrap_or_default();
            let names = |predicate: fn(Node<'_>) -> bool| -> BTreeSet<String> {
                let fields = fields.iter().filter(|(_, field)| predicate(**field));
                fields.map(|(name, _)| (*name).to_owned()).collect()
            };
            let mut format = BodyFormat {
                media_type: media_type.to_owned(),
                ..BodyFormat::default()
            };
            if media.is_multipart() {
                format.files = names(schemas::is_file);
            }
            if media.is_multipart() || media == Media::Form {
                format.untyped = names(schemas::is_untyped);
            }
            let is_repeated = self
                .inputs
                .bodies
                .iter()
                .any(|it| it.media_type == media_type);
            if is_repeated || schema.is_some_and(|it| is_empty_form(media, it)) {
                continue;
            }
            let translated = match media {
                Media::Raw => schemas::file(Some(&format!("The content, as `{name}`."))),
                _ if schema.is_none() && media != Media::Json => json!({ "type": "object" }),
                Media::Json | Media::Form | Media::FormData | Media::OtherMultipart => {
                    self.schema(schema, !format.files.is_empty())?
                }
            };
            if !schemas.contains(&translated) {
                schemas.push(translated);
            }
            // Kubernetes declares one object schema for all formats, although a JSON Patch is an array.
            let is_array = |it: Node<'_>| {
                schemas::composed_schemas(it)
                    .iter()
                    .any(|it| it.text("type") == Some("array"))
            };
            if self.operation.method == "patch"
                && media::essence(media_type) == media::JSON_PATCH
                && schema.is_some_and(|it| !is_array(it))
            {
                schemas.push(json_patch());
            }
            if media != Media::Json {
                for (field, node) in encodings.into_iter().flat_map(Node::fields) {
                    format.encoding.insert(field.to_owned(), encoding(node)?);
                }
            }
            self.inputs.bodies.push(format);
        }
        if self.inputs.bodies.len() > 1 {
            let names = self.inputs.bodies.iter().map(|it| &it.media_type);
            let choice = json!({
                "description": "The format of `body`. Default: the one that matches `body`.",
                "enum": names.collect::<Vec<_>>(),
            });
            self.properties.insert(MEDIA_TYPE.to_owned(), choice);
        }
        let schema = match schemas.as_slice() {
            [] => return Ok(()),
            [schema] => schema.clone(),
            _ => json!({ "anyOf": schemas }),
        };
        self.set_body(add_description(schema, body), body.is_true("required"));
        Ok(())
    }

    fn swagger_body(&mut self, parameter: Node<'a>) -> Result<(), String> {
        let mut consumed = self.operation.media_types("consumes");
        if consumed.is_empty() {
            consumed.push(media::JSON);
        }
        let schema = parameter.get("schema");
        let content = consumed.into_iter().map(|name| (name, schema, None));
        self.body(parameter, content.collect())
    }

    /// Combines the `formData` parameters of Swagger 2.0 into one body.
    fn swagger_form(&mut self, parameters: &[(&str, Node<'a>)]) -> Result<(), String> {
        if parameters.is_empty() {
            return Ok(());
        }
        let mut format = BodyFormat::default();
        let mut properties = Map::new();
        let mut required = BTreeSet::new();
        for &(name, node) in parameters {
            let schema = self.schema(Some(node), true)?;
            properties.insert(name.to_owned(), schema);
            required.extend(node.is_true("required").then_some(name));
            let encoding = collection_format(node, Place::Query);
            if schemas::is_file(node) {
                format.files.insert(name.to_owned());
            } else if !encoding.is_default() {
                format.encoding.insert(name.to_owned(), encoding);
            }
        }
        let consumed = self.operation.media_types("consumes");
        let accepts = |media| consumed.iter().any(|it| Media::of(it) == media);
        let is_multipart =
            !format.files.is_empty() || (accepts(Media::FormData) && !accepts(Media::Form));
        format.media_type = if is_multipart {
            media::FORM_DATA.to_owned()
        } else {
            media::FORM.to_owned()
        };
        self.inputs.bodies = vec![format];
        let schema = json!({ "type": "object", "properties": properties, "required": required });
        self.set_body(schema, !required.is_empty());
        Ok(())
    }

    fn set_body(&mut self, schema: Value, is_required: bool) {
        self.properties.insert(BODY.to_owned(), schema);
        self.required.extend(is_required.then(|| BODY.to_owned()));
    }

    fn schema(&mut self, schema: Option<Node<'a>>, has_files: bool) -> Result<Value, String> {
        schema.map_or(Ok(json!({})), |schema| {
            self.translator
                .translate(schema, has_files, &mut self.dependencies)
        })
    }

    fn finish(mut self) -> Result<Inputs, String> {
        let placeholders = self.operation.path.split('{').skip(1);
        for name in placeholders.filter_map(|rest| Some(rest.split_once('}')?.0)) {
            let mut declared = self.inputs.parameters.values();
            if !declared.any(|it| it.place == Place::Path && it.name == name) {
                let note = format!(
                    "the path parameter `{name}` is not declared, so it is treated as a string"
                );
                self.dependencies.notes.insert(note);
                let parameter = Parameter {
                    place: Place::Path,
                    name: name.to_owned(),
                    encoding: Encoding::default(),
                };
                self.add(parameter, json!({ "type": "string" }), true);
            }
        }
        if responses::is_download(self.operation) {
            let description = "Return the exact bytes in the output's `bodyBase64`. To copy a file, set this and \
                               bind `bodyBase64` to the upload's `base64`.";
            let option = self.properties.entry(RAW_RESPONSE);
            option.or_insert_with(|| json!({ "type": "boolean", "description": description }));
        }
        let definitions = self.translator.definitions(&mut self.dependencies)?;
        let mut schema = json!({
            "type": "object",
            "properties": self.properties,
            "required": self.required,
            "additionalProperties": false,
        });
        if !definitions.is_empty()
            && let Some(schema) = schema.as_object_mut()
        {
            schema.insert("$defs".to_owned(), definitions.into());
        }
        Ok(Inputs {
            schema,
            notes: self.dependencies.notes,
            ..self.inputs
        })
    }
}

/// Determines how a declared media type is sent. A range such as `*/*` is sent as JSON unless its schema describes
/// binary data.
fn media_of<'n>(name: &'n str, schema: Option<Node<'_>>) -> (Media, &'n str) {
    let is_range = matches!(name, "*/*" | "application/*");
    if name == "application/*+json" || (is_range && !schema.is_some_and(schemas::is_file)) {
        (Media::Json, media::JSON)
    } else {
        (Media::of(name), name)
    }
}

/// Returns the schema of a JSON Patch (RFC 6902).
fn json_patch() -> Value {
    let operations = ["add", "remove", "replace", "move", "copy", "test"];
    let fields = json!({
        "op": { "enum": operations }, "path": { "type": "string" }, "from": { "type": "string" }, "value": {},
    });
    json!({
        "description": "A JSON Patch.",
        "type": "array",
        "items": { "type": "object", "properties": fields, "required": ["op", "path"] },
    })
}

fn is_object(schema: Node<'_>) -> bool {
    schemas::composed_schemas(schema).iter().any(|part| {
        part.get("properties").is_some() || matches!(part.text("type"), Some("object" | "array"))
    })
}

/// Returns whether a form allows no fields. Some documents declare such a form for every `GET`.
fn is_empty_form(media: Media, schema: Node<'_>) -> bool {
    media == Media::Form
        && schema.flag("additionalProperties") == Some(false)
        && schema.get("patternProperties").is_none()
        && schemas::fields(schema).is_empty()
}

/// Adds the description of a parameter or body to its schema.
fn add_description(mut schema: Value, owner: Node<'_>) -> Value {
    if let Some(fields) = schema.as_object_mut()
        && let Some(text) = owner.text("description")
    {
        let description = fields.entry("description");
        description.or_insert_with(|| truncate_text(text).into());
    }
    schema
}

/// Returns the serialization of an OpenAPI 3 parameter or form field.
fn encoding(node: Node<'_>) -> Result<Encoding, String> {
    let style = node.text("style").map(|style| {
        serde_json::from_value(style.into()).map_err(|_| format!("unknown style `{style}`"))
    });
    Ok(Encoding {
        style: style.transpose()?,
        explode: node.flag("explode"),
        allow_reserved: node.is_true("allowReserved"),
        content_type: node.text("contentType").map(str::to_owned),
    })
}

/// Returns the serialization of a Swagger 2.0 parameter. Arrays are comma-separated by default.
fn collection_format(node: Node<'_>, place: Place) -> Encoding {
    let style = match node.text("collectionFormat") {
        _ if node.text("type") != Some("array") => return Encoding::default(),
        Some("multi") => return Encoding::default(),
        Some("ssv") => Style::SpaceDelimited,
        Some("tsv") => Style::TabDelimited,
        Some("pipes") => Style::PipeDelimited,
        _ if place == Place::Query => Style::Form,
        _ => Style::Simple,
    };
    Encoding {
        style: Some(style),
        explode: Some(false),
        ..Encoding::default()
    }
}

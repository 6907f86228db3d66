//! The tool or playbook that receives the rows.

use compiler::{
    batch,
    binding::{self, Binding, BindingForms, ReferenceTarget},
    compile::{self, CompileError, Source},
    rules::Rules,
    schema::{self, SchemaViolation},
    skills::{EntryPoint, InstalledSkill, Skills},
};
use contracts::{
    batch::ItemRef,
    canonical::parsing::Reader,
    facts::Amount,
    ids::{ActionName, WorkspaceId},
    manifest::{ActionDefinition, Playbook},
    operations::batch::{AmountUnit, PreviewInput, Setting},
    pointer,
    size::INPUT_BYTES_MAX,
};
use serde_json::{Map, Value, json};

use crate::{
    Error, Stop,
    field::{self, Field, Kind},
    name, problem, quoted,
};

/// The ID of the batch that calls a tool for each row.
const STEP_ID: &str = "item";

/// The size limit of a request, which includes a playbook's parameters, less an allowance for its other fields.
const PARAMS_BYTES_MAX: usize = 950 * 1024;

pub struct Target<'a> {
    pub fields: Vec<Field>,
    /// The index of the field that is the main amount.
    pub amount: Option<usize>,
    /// The index of the field that is the amount's currency.
    pub currency: Option<usize>,
    /// The currency of a row that does not specify one.
    pub default_currency: Option<String>,
    /// The calls that are made for each row.
    calls: Vec<Call<'a>>,
    receiver: Receiver<'a>,
}

enum Receiver<'a> {
    /// An action, as `skill.key@version/action`.
    Tool(String),
    Playbook {
        skill: &'a InstalledSkill,
        name: &'a str,
        playbook: &'a Playbook,
        /// The parameter for the rows.
        list: String,
        params: Map<String, Value>,
    },
}

struct Call<'a> {
    action: &'a ActionDefinition,
    /// The step's inputs, in which the playbook's parameters are already substituted.
    with: Value,
    has_condition: bool,
}

impl<'a> Target<'a> {
    pub fn find(
        input: &PreviewInput,
        workspace: &'a WorkspaceId,
        skills: &'a dyn Skills,
    ) -> Result<Self, Stop> {
        let mut target = match (&input.tool, &input.playbook) {
            (Some(tool), None) if input.list.is_none() && input.params.is_none() => {
                Self::of_tool(tool, workspace, skills)?
            }
            (None, Some(playbook)) => Self::of_playbook(playbook, input, workspace, skills)?,
            _ => {
                let message = "specify either a tool, or a playbook with its parameters";
                return Err(invalid("tool", message.to_owned()));
            }
        };
        if !has_named_fields(&target.fields) {
            let message =
                "the schema lists no fields that columns could fill: add `properties` to it";
            return Err(invalid("tool", message.to_owned()));
        }
        target.locate_money();
        Ok(target)
    }

    const fn new(fields: Vec<Field>, calls: Vec<Call<'a>>, receiver: Receiver<'a>) -> Self {
        Self {
            fields,
            amount: None,
            currency: None,
            default_currency: None,
            calls,
            receiver,
        }
    }

    fn of_tool(uses: &str, workspace: &WorkspaceId, skills: &'a dyn Skills) -> Result<Self, Stop> {
        let Some((skill, name, action)) = find_action(uses, workspace, skills) else {
            let message = format!(
                "unknown tool {}: use a name such as acme.bank/pay from `skill actions`",
                quoted(uses)
            );
            return Err(invalid("tool", message));
        };
        if skill.entry_point == EntryPoint::Caller {
            let message = format!(
                "{} runs in its caller, so a batch cannot call it",
                quoted(uses)
            );
            return Err(invalid("tool", message));
        }
        let call = Call {
            action,
            with: json!({ "$item": "" }),
            has_condition: false,
        };
        // A later version might expect another unit than the one that was previewed.
        let pinned = format!("{}@{}/{name}", skill.pin.key, skill.pin.version);
        let fields = field::list(&action.input, &action.input, name.as_str());
        Ok(Self::new(fields, vec![call], Receiver::Tool(pinned)))
    }

    fn of_playbook(
        named: &str,
        input: &PreviewInput,
        workspace: &'a WorkspaceId,
        skills: &'a dyn Skills,
    ) -> Result<Self, Stop> {
        let metadata = Map::from_iter([("playbook".to_owned(), json!(named))]);
        let found = compile::find_playbook("", Some(&metadata), workspace, skills);
        let found = found.map_err(|findings| {
            let messages: Vec<_> = findings.into_iter().map(|it| it.message).collect();
            invalid("playbook", messages.join("; "))
        })?;
        let Some(Source::Playbook {
            skill,
            name,
            playbook,
            ..
        }) = found
        else {
            unreachable!("a name selects a playbook or has findings");
        };
        let params = input.params.clone().unwrap_or_default();
        let (list, items) = choose_list(playbook, input.list.as_deref(), &params)?;
        let known = schema::with_defaults(&playbook.params, &params.clone().into());
        let steps = playbook.draft.get("steps").and_then(Value::as_array);
        let list_pointer = pointer::join("", &list);
        let calls: Vec<_> = (steps.into_iter().flatten())
            .filter_map(|step| {
                Some(Call {
                    action: find_action(step.get("uses")?.as_str()?, workspace, skills)?.2,
                    with: inputs_per_row(step, &list_pointer, &known)?,
                    has_condition: step.get("when").is_some(),
                })
            })
            .collect();
        let fields = field::list(&playbook.params, &items, &list);
        let receiver = Receiver::Playbook {
            skill,
            name,
            playbook,
            list,
            params,
        };
        Ok(Self::new(fields, calls, receiver))
    }

    /// Marks the fields that reach the declared amounts of the calls.
    fn locate_money(&mut self) {
        for call in &self.calls {
            let Some(declared) = &call.action.amount else {
                continue;
            };
            let index_of = |input: &Option<String>| {
                let pointer = call.item_pointer(&input.as_ref()?.replace("/*", "/0"))?;
                self.fields.iter().position(|it| it.pointer == pointer)
            };
            let added = declared.plus.iter().map(|it| (&it.minor, &it.decimal));
            let units: Vec<_> = [(&declared.minor, &declared.decimal)]
                .into_iter()
                .chain(added)
                .flat_map(|(minor, major)| [(minor, AmountUnit::Minor), (major, AmountUnit::Major)])
                .filter_map(|(input, unit)| Some((index_of(input)?, unit)))
                .collect();
            if self.amount.is_none() {
                self.amount = index_of(&declared.minor).or(index_of(&declared.decimal));
                self.currency = index_of(&declared.currency);
                let constants = call.inputs(&json!({}));
                let literal = declared
                    .currency
                    .as_ref()
                    .and_then(|it| constants.pointer(it));
                let default = literal.and_then(Value::as_str);
                let default = default.or(declared.default_currency.as_deref());
                self.default_currency = default.map(str::to_uppercase);
            }
            for (index, unit) in units {
                if let Some(field) = self.fields.get_mut(index) {
                    field.unit = Some(unit);
                }
            }
        }
        if self.amount.is_none() {
            self.amount = self.fields.iter().position(|it| it.unit.is_some());
            self.currency = self
                .fields
                .iter()
                .position(|it| it.has_stem(name::CURRENCY));
        }
        for (index, stem) in [(self.amount, name::AMOUNT), (self.currency, name::CURRENCY)] {
            if let Some(field) = index.and_then(|it| self.fields.get_mut(it)) {
                field.also_match(stem);
            }
        }
    }

    /// Returns whether a call declares the money that it moves.
    pub fn declares_amount(&self) -> bool {
        self.calls.iter().any(|it| it.action.amount.is_some())
    }

    /// Returns the size of the inputs that every row adds to its own values.
    pub fn shared_bytes(&self) -> usize {
        let sizes = self.calls.iter().map(|it| binding::json_size(&it.with));
        sizes.max().unwrap_or(0)
    }

    pub fn may_skip_rows(&self) -> bool {
        self.calls.iter().any(|it| it.has_condition)
    }

    /// Returns the declared amount of each call for an item, as policy will read it. `None` is an unknown amount.
    pub fn amounts(&self, item: &Value) -> Vec<Option<Amount>> {
        let amounts = self.calls.iter().filter_map(|call| {
            let declared = call.action.amount.as_ref()?;
            Some(
                policy::amount::extract_planned(Rules::NEWEST, declared, &call.inputs(item)).amount,
            )
        });
        amounts.collect()
    }

    /// Validates an item against the playbook's parameters and the inputs of its calls. Paths are relative to the item.
    pub fn violations(&self, item: &Value) -> Vec<SchemaViolation> {
        let mut found = Vec::new();
        if let Receiver::Playbook { playbook, list, .. } = &self.receiver {
            let prefix = format!("{}/0", pointer::join("", list));
            let all = schema::validate_instance(&playbook.params, &json!({ list: [item] }));
            found.extend(all.into_iter().flatten().filter_map(|it| {
                let path = it.path.strip_prefix(&prefix)?.to_owned();
                Some(SchemaViolation { path, ..it })
            }));
        }
        for call in self.calls.iter().filter(|it| !it.has_condition) {
            if !found.is_empty() {
                break;
            }
            let inputs = binding::resolve_constants(BindingForms::All, &call.inputs(item));
            let all = schema::validate_instance(&call.action.input, &inputs);
            found.extend(all.into_iter().flatten().filter_map(|it| {
                let path = call.item_pointer(&it.path)?;
                Some(SchemaViolation { path, ..it })
            }));
        }
        found
    }

    /// Returns the fields of an `intent.submit` request, if the request is within the limits and its plan compiles.
    pub fn submission(
        &self,
        items: Vec<Value>,
        workspace: &WorkspaceId,
        skills: &dyn Skills,
    ) -> Result<Map<String, Value>, Stop> {
        let rows = items.len();
        let items = Value::Array(items);
        let (field, value) = match &self.receiver {
            Receiver::Tool(uses) => {
                check_size(
                    &items,
                    rows,
                    INPUT_BYTES_MAX,
                    Reader::LARGE_INPUT,
                    "split the file",
                )?;
                let step = json!({
                    "id": STEP_ID, "uses": uses, "forEach": binding::escape_data(&items),
                    "maxItems": rows, "with": { "$item": "" },
                });
                ("draft", json!({ "steps": [step] }))
            }
            Receiver::Playbook {
                skill,
                name,
                playbook,
                list,
                params,
            } => {
                let fix = "split the file, or call the tool without a playbook";
                check_size(&items, rows, PARAMS_BYTES_MAX, Reader::INPUT, fix)?;
                let mut params = params.clone();
                params.insert(list.clone(), items);
                let source = Source::Playbook {
                    skill,
                    name,
                    playbook,
                    params: params.clone().into(),
                };
                compile::compile(source, workspace, skills).map_err(|it| rejection(&it, list))?;
                let playbook = format!("{}/{name}", skill.pin.key);
                (
                    "metadata",
                    json!({ "playbook": playbook, "params": params }),
                )
            }
        };
        Ok(Map::from_iter([(field.to_owned(), value)]))
    }
}

impl Call<'_> {
    /// Returns the step's inputs for an item. References to other steps and to secrets remain.
    fn inputs(&self, item: &Value) -> Value {
        let Ok(batch) = STEP_ID.parse() else {
            unreachable!("the step ID is valid");
        };
        batch::bind(&self.with, &json!([item]), &ItemRef { batch, index: 0 })
    }

    /// Returns the location in an item from which an input is copied.
    fn item_pointer(&self, input: &str) -> Option<String> {
        binding::find(&self.with).into_iter().find_map(|found| {
            let rest = input.strip_prefix(&found.path)?;
            let Ok(Binding::Value(reference)) = found.binding else {
                return None;
            };
            let ReferenceTarget::Item(pointer) = reference.target else {
                return None;
            };
            (rest.is_empty() || rest.starts_with('/')).then(|| pointer + rest)
        })
    }
}

fn invalid(input: &'static str, message: String) -> Stop {
    Stop::Invalid(Error::Input { input, message })
}

fn has_named_fields(fields: &[Field]) -> bool {
    !matches!(fields, [whole] if whole.pointer.is_empty() && whole.kind == Kind::Json)
}

fn find_action<'a>(
    uses: &str,
    workspace: &WorkspaceId,
    skills: &'a dyn Skills,
) -> Option<(&'a InstalledSkill, &'a ActionName, &'a ActionDefinition)> {
    let (skill, action) = uses.split_once('/')?;
    let (key, version) = match skill.split_once('@') {
        Some((key, version)) => (key, Some(version.parse().ok()?)),
        None => (skill, None),
    };
    let skill = skills.resolve(workspace, &key.parse().ok()?, version.as_ref())?;
    let action: ActionName = action.parse().ok()?;
    let (name, definition) = skill.metadata.actions.get_key_value(&action)?;
    skill.enabled.then_some((skill, name, definition))
}

/// Returns the name of the parameter for the rows, and the schema of its items.
fn choose_list(
    playbook: &Playbook,
    wanted: Option<&str>,
    given: &Map<String, Value>,
) -> Result<(String, Value), Stop> {
    let root = &playbook.params;
    let params = field::flattened(root, root);
    let properties = params.get("properties").and_then(Value::as_object);
    let lists: Vec<_> = (properties.into_iter().flatten())
        .filter(|(name, _)| !given.contains_key(*name))
        .map(|(name, schema)| (name, field::flattened(root, schema)))
        .filter(|(_, schema)| schema::types(schema).contains(&"array"))
        .collect();
    let chosen = match (wanted, lists.as_slice()) {
        (_, []) => {
            let message =
                "the playbook has no list parameter left for the rows: choose a tool instead";
            return Err(invalid("playbook", message.to_owned()));
        }
        (Some(wanted), _) => lists.iter().find(|(name, _)| *name == wanted),
        (None, [only]) => Some(only),
        (None, _) => None,
    };
    let Some((name, schema)) = chosen else {
        let choices: Vec<_> = lists
            .iter()
            .map(|(it, _)| (it.as_str(), it.as_str()))
            .collect();
        let message = "choose the playbook's list that receives the rows";
        return Err(Stop::Unsettled(problem(
            message,
            Some(Setting::List),
            &choices,
        )));
    };
    let items = schema.get("items").cloned();
    Ok((
        (*name).clone(),
        items.unwrap_or_else(|| json!({ "type": "object" })),
    ))
}

/// Returns a step's inputs for one row, with the other parameters substituted, or `None` if it does not read the rows.
/// A step that takes the whole list as an input gets a list of one row.
fn inputs_per_row(step: &Value, list: &str, params: &Value) -> Option<Value> {
    let mut reads_rows = match step.get("forEach") {
        Some(items) if items.get("$param")? == list => true,
        Some(_) => return None,
        None => false,
    };
    let with = binding::substitute(BindingForms::All, step.get("with")?, |_, binding| {
        let Binding::Value(reference) = binding else {
            return None;
        };
        let ReferenceTarget::Param(pointer) = &reference.target else {
            return None;
        };
        if pointer == list {
            reads_rows = true;
            return Some(json!([{ "$item": "" }]));
        }
        params
            .pointer(pointer)
            .or(reference.default.as_ref())
            .cloned()
    });
    reads_rows.then_some(with)
}

fn check_size(
    items: &Value,
    rows: usize,
    bytes_max: usize,
    reader: Reader,
    fix: &str,
) -> Result<(), Stop> {
    /// An allowance for the other values of the request.
    const OTHER_VALUES: usize = 100;
    let by_bytes = rows * bytes_max / binding::json_size(items);
    let by_values = rows * (reader.values_max - OTHER_VALUES) / count_values(items);
    let rows_max = by_bytes.min(by_values);
    if rows <= rows_max {
        return Ok(());
    }
    let message = format!("one request can hold about {rows_max} of these {rows} rows: {fix}");
    Err(Stop::Unsettled(problem(message, None, &[])))
}

fn count_values(value: &Value) -> usize {
    1 + match value {
        Value::Array(items) => items.iter().map(count_values).sum(),
        Value::Object(fields) => fields.values().map(count_values).sum(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => 0,
    }
}

/// Reports why the playbook does not compile with the rows in its parameter `list`.
fn rejection(error: &CompileError, list: &str) -> Stop {
    let findings = &error.findings;
    let list = format!("/metadata/params{}", pointer::join("", list));
    let of_params = findings
        .iter()
        .find(|it| it.path.starts_with("/metadata/params") && !it.path.starts_with(&list));
    let finding = of_params.or(findings.first());
    let cause = finding.map(|it| it.message.as_str()).unwrap_or_default();
    Stop::Unsettled(match of_params {
        Some(finding) => {
            let name = finding.path.trim_start_matches("/metadata/params");
            let name = name.strip_prefix('/').map(|it| format!(" {}", quoted(it)));
            let message = format!(
                "invalid playbook parameter{}: {cause}",
                name.unwrap_or_default()
            );
            problem(message, Some(Setting::Params), &[])
        }
        None => problem(
            format!("the playbook rejects these rows: {cause}"),
            None,
            &[],
        ),
    })
}

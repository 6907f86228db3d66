//! Facts in the form that Cedar evaluates: a principal, an action of a skill, and a context.

use std::collections::{BTreeMap, BTreeSet};

use cedar_policy::{
    Context, Entities, Entity, EntityId, EntityTypeName, EntityUid, ParseErrors, Request,
    RestrictedExpression as Value, Schema,
};
use contracts::{
    facts::{Actor, ActorType, Amount, Facts, PlanFlow, StepFacts, TextSignal},
    manifest::{DeclaredRisk, Effect},
};

use crate::{
    cedar_values::{RequestBuildError, amount, pair, record, string_value},
    limits::context::BundleFacts,
    resource::resource_id,
};

/// The two Cedar actions that are evaluated for every step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CedarAction {
    RunAutonomous,
    RunAssisted,
}

/// The type and action names used in requests, parsed once.
#[derive(Debug)]
pub struct Vocabulary {
    user: EntityTypeName,
    service: EntityTypeName,
    agent: EntityTypeName,
    skill: EntityTypeName,
    skill_action: EntityTypeName,
    effect: EntityTypeName,
    risk: EntityTypeName,
    signal: EntityTypeName,
    mode: EntityTypeName,
    run_autonomous: EntityUid,
    run_assisted: EntityUid,
    /// The Cedar action entities with their parent groups, so that `action in Action::"run"` evaluates to true.
    actions: Vec<Entity>,
}

/// The prepared entities and context for evaluating a step.
pub struct PreparedRequest {
    principal: EntityUid,
    resource: EntityUid,
    entities: Entities,
    /// The context attributes that do not depend on the step's inputs. [`InputContext`] supplies the others.
    fixed_context: Vec<(String, Value)>,
}

/// A principal as policies see it.
#[derive(Clone)]
pub struct Principal<'a> {
    actor: &'a Actor,
    kind: ActorType,
    grants: BTreeSet<String>,
}

impl<'a> Principal<'a> {
    pub fn of(actor: &'a Actor) -> Self {
        Self {
            actor,
            kind: actor.kind,
            grants: actor.grants.clone(),
        }
    }

    /// Returns the user that this principal acts for, if it is a signed-in client. Policy must allow both.
    pub fn signed_in_user(&self) -> Option<Self> {
        self.actor.client.is_some().then(|| Self {
            kind: ActorType::User,
            ..self.clone()
        })
    }

    /// Returns `context.caller`.
    pub fn caller(
        &self,
        task: Option<&contracts::task::TaskFacts>,
    ) -> Result<Value, RequestBuildError> {
        crate::caller::cedar_value(self.actor, &self.grants, task)
    }

    /// Returns the requester, without the grants that it has lost.
    pub fn requester(facts: &'a Facts, step: &StepFacts) -> Self {
        Self {
            actor: &facts.actor,
            kind: facts.actor.kind,
            grants: &facts.actor.grants - &step.lost_grants,
        }
    }
}

/// The part of the context that may change when inputs become known.
pub struct InputContext<'a> {
    pub amount: Option<(i64, &'a str)>,
    pub signals: BTreeSet<TextSignal>,
    pub uses_secrets: bool,
}

impl<'a> InputContext<'a> {
    pub fn of(step: &'a StepFacts) -> Self {
        Self {
            amount: step
                .amount
                .as_ref()
                .map(|amount| (amount.minor, amount.currency.as_str())),
            signals: step.signals.clone(),
            uses_secrets: step.uses_secrets,
        }
    }
}

impl Vocabulary {
    pub fn new() -> Result<Self, RequestBuildError> {
        Self::parse().map_err(|error| RequestBuildError::new(&*error))
    }

    fn parse() -> Result<Self, Box<ParseErrors>> {
        let action: EntityTypeName = "Action".parse()?;
        let uid = |id: &str| EntityUid::from_type_name_and_id(action.clone(), EntityId::new(id));
        Ok(Self {
            user: "User".parse()?,
            service: "Service".parse()?,
            agent: "Agent".parse()?,
            skill: "Skill".parse()?,
            skill_action: "SkillAction".parse()?,
            effect: "Effect".parse()?,
            risk: "Risk".parse()?,
            signal: "Signal".parse()?,
            mode: "Mode".parse()?,
            run_autonomous: uid("runAutonomous"),
            run_assisted: uid("runAssisted"),
            actions: Vec::new(),
        })
    }

    /// Adds the schema's action hierarchy.
    #[must_use]
    pub fn with_actions(self, actions: Entities) -> Self {
        Self {
            actions: actions.into_iter().collect(),
            ..self
        }
    }

    pub fn action(&self, action: CedarAction) -> &EntityUid {
        match action {
            CedarAction::RunAutonomous => &self.run_autonomous,
            CedarAction::RunAssisted => &self.run_assisted,
        }
    }

    pub fn is_skill(&self, uid: &EntityUid) -> bool {
        *uid.type_name() == self.skill
    }

    pub fn is_skill_action(&self, uid: &EntityUid) -> bool {
        *uid.type_name() == self.skill_action
    }

    pub fn prepare(
        &self,
        (facts, principal): (&Facts, Principal<'_>),
        plan_amount: Option<&Amount>,
        step: &StepFacts,
        bundle_facts: &BundleFacts<'_>,
        thresholds: &BTreeMap<String, i64>,
        schema: Option<&Schema>,
    ) -> Result<PreparedRequest, RequestBuildError> {
        let prepared = self.prepare_entities(&principal, step, schema)?;
        let thresholds = thresholds
            .iter()
            .map(|(name, value)| (name.clone(), Value::new_long(*value)));
        let mut settled = vec![
            pair("mode", entity_value(&self.mode, facts.mode.as_str())),
            pair("flow", flow(facts.flow_for(step))?),
            pair("intentSignals", self.signals(&facts.signals)),
            pair("thresholds", record(thresholds)?),
        ];
        if let Some(channel) = &facts.channel {
            settled.push(pair("channel", string_value(channel)));
        }
        for (name, bound) in [("batchSize", step.batch_size), ("maxPolls", step.max_polls)] {
            settled.extend(bound.map(|it| pair(name, Value::new_long(it.into()))));
        }
        if step.undoes {
            settled.push(pair("undoes", Value::new_bool(true)));
        }
        if let Some(Amount { minor, currency }) = plan_amount {
            settled.push(pair("planAmount", amount(*minor, currency)?));
        }
        if bundle_facts.has_caller {
            settled.push(pair("caller", principal.caller(step.any_task())?));
        }
        settled.extend(bundle_facts.attributes()?);
        Ok(PreparedRequest {
            fixed_context: settled,
            ..prepared
        })
    }

    /// Like [`Self::prepare`], with an empty context.
    pub fn prepare_entities(
        &self,
        principal: &Principal<'_>,
        step: &StepFacts,
        schema: Option<&Schema>,
    ) -> Result<PreparedRequest, RequestBuildError> {
        let (principal, requester) = self.principal(principal)?;
        let (resource, skill_action) = self.skill_action(step)?;
        let skill = Entity::with_uid(uid(&self.skill, step.uses.key.as_str()));
        // When Cedar is given a schema, it adds the action entities itself. Add them here only if there is no
        // schema.
        let mut entities = vec![requester, skill_action, skill];
        if schema.is_none() {
            entities.extend(self.actions.iter().cloned());
        }
        let entities = Entities::from_entities(entities, schema)
            .map_err(|error| RequestBuildError::new(&error))?;
        Ok(PreparedRequest {
            principal,
            resource,
            entities,
            fixed_context: Vec::new(),
        })
    }

    pub fn context(
        &self,
        prepared: &PreparedRequest,
        inputs: &InputContext,
    ) -> Result<Context, RequestBuildError> {
        let mut fields = prepared.fixed_context.clone();
        fields.push(pair("inputSignals", self.signals(&inputs.signals)));
        fields.push(pair("usesSecrets", Value::new_bool(inputs.uses_secrets)));
        if let Some((minor, currency)) = inputs.amount {
            fields.push(pair("amount", amount(minor, currency)?));
        }
        Context::from_pairs(fields).map_err(|error| RequestBuildError::new(&error))
    }

    pub fn request(
        &self,
        prepared: &PreparedRequest,
        action: CedarAction,
        context: Context,
        schema: Option<&Schema>,
    ) -> Result<Request, RequestBuildError> {
        Request::new(
            prepared.principal.clone(),
            self.action(action).clone(),
            prepared.resource.clone(),
            context,
            schema,
        )
        .map_err(|error| RequestBuildError::new(&error))
    }

    fn principal(
        &self,
        principal: &Principal<'_>,
    ) -> Result<(EntityUid, Entity), RequestBuildError> {
        let Principal {
            actor,
            kind,
            grants,
        } = principal;
        let kind = match kind {
            ActorType::User => &self.user,
            ActorType::Service => &self.service,
            ActorType::Agent => &self.agent,
        };
        let uid = uid(kind, actor.id.as_str());
        let attributes = [pair("grants", string_set(grants))];
        Ok((uid.clone(), entity(uid, attributes, [])?))
    }

    fn skill_action(&self, step: &StepFacts) -> Result<(EntityUid, Entity), RequestBuildError> {
        let id = resource_id(&step.uses.key, &step.action);
        let uid_of_action = uid(&self.skill_action, &id);
        let attributes = [
            pair("skill", string_value(step.uses.key.as_str())),
            pair("name", string_value(step.action.as_str())),
            pair("version", string_value(step.uses.version.as_str())),
            pair("publisher", string_value(&step.publisher)),
            pair("effect", entity_value(&self.effect, effect(step.effect))),
            pair(
                "declaredRisk",
                entity_value(&self.risk, risk(step.declared_risk)),
            ),
            pair("labels", string_set(&step.labels)),
        ];
        let skill = uid(&self.skill, step.uses.key.as_str());
        let entity = entity(uid_of_action.clone(), attributes, [skill])?;
        Ok((uid_of_action, entity))
    }

    fn signals(&self, signals: &BTreeSet<TextSignal>) -> Value {
        Value::new_set(
            signals
                .iter()
                .map(|found| entity_value(&self.signal, signal(*found))),
        )
    }
}

impl PreparedRequest {
    pub fn entities(&self) -> &Entities {
        &self.entities
    }
}

fn uid(kind: &EntityTypeName, id: &str) -> EntityUid {
    EntityUid::from_type_name_and_id(kind.clone(), EntityId::new(id))
}

fn entity(
    uid: EntityUid,
    attributes: impl IntoIterator<Item = (String, Value)>,
    parents: impl IntoIterator<Item = EntityUid>,
) -> Result<Entity, RequestBuildError> {
    Entity::new_with_tags(uid, attributes, parents, [])
        .map_err(|error| RequestBuildError::new(&error))
}

fn string_set(texts: &BTreeSet<String>) -> Value {
    Value::new_set(texts.iter().map(|item| string_value(item)))
}

fn entity_value(kind: &EntityTypeName, id: &str) -> Value {
    Value::new_entity_uid(uid(kind, id))
}

fn flow(flow: PlanFlow) -> Result<Value, RequestBuildError> {
    record([
        pair("readsSecrets", Value::new_bool(flow.reads_secrets)),
        pair(
            "readsPersonalData",
            Value::new_bool(flow.reads_personal_data),
        ),
        pair("sendsOutside", Value::new_bool(flow.sends_outside)),
        pair("movesMoney", Value::new_bool(flow.moves_money)),
        pair(
            "sensitiveDataLeaves",
            Value::new_bool(flow.sensitive_data_leaves),
        ),
    ])
}

pub const fn effect(effect: Effect) -> &'static str {
    match effect {
        Effect::Read => "read",
        Effect::Write => "write",
        Effect::External => "external",
        Effect::Money => "money",
        Effect::Irreversible => "irreversible",
    }
}

pub const fn risk(risk: DeclaredRisk) -> &'static str {
    match risk {
        DeclaredRisk::Low => "low",
        DeclaredRisk::Medium => "medium",
        DeclaredRisk::High => "high",
    }
}

const fn signal(signal: TextSignal) -> &'static str {
    match signal {
        TextSignal::InstructionOverride => "instruction_override",
        TextSignal::SecretRequest => "secret_request",
        TextSignal::ControlBypass => "control_bypass",
        TextSignal::HiddenText => "hidden_text",
    }
}

//! A project with realistic tools, whose calls the services' deciders evaluate.

use contracts::{
    operations::action::ActionSummary,
    registry::{OperationName, examples},
    time::Timestamp,
};
use project::{
    examples::{Evaluator, Outcome},
    file::Example,
    loaded::Project,
    plan::Plan,
    workspace::Workspace,
};
use serde_json::{Value, json};

use crate::kit::{Files, workspace};

pub struct Office {
    pub files: Files,
    pub workspace: Workspace,
}

pub struct Compiled {
    pub project: Project,
    pub plan: Plan,
}

fn actions() -> Value {
    let text = json!({ "type": "string" });
    let list = json!({ "type": "array", "items": text });
    let action = |effect: &str, risk: &str, properties: Value| json!({ "effect": effect, "risk": risk, "output": {}, "input": { "type": "object", "properties": properties } });
    let mut pay = action(
        "money",
        "high",
        json!({ "name": text, "cents": { "type": "integer" }, "currency": text }),
    );
    pay["amount"] = json!({ "minor": "/cents", "currency": "/currency" });
    json!({
        "read": action("read", "low", json!({ "path": text })),
        "write": action("write", "high", json!({ "path": text })),
        "move": action("write", "medium", json!({ "source": text, "destination": text })),
        "send": action("external", "medium", json!({ "to": list, "cc": list, "bcc": list, "subject": text })),
        "query": action("write", "medium", json!({ "sql": text })),
        "run": action("write", "medium", json!({ "query": { "type": "string", "description": "SQL to execute" } })),
        "pay": pay,
    })
}

impl Office {
    pub fn new() -> Self {
        let files = Files::new();
        let mut manifest = examples::input(OperationName::SkillInstall)["manifest"].take();
        manifest["skill"] = json!({ "key": "office", "version": "1.0.0", "entryPoint": "caller" });
        manifest["metadata"] = json!({ "actions": actions() });
        files.write("office.skill.json", manifest.to_string());
        let listed = |(name, mut action): (String, Value)| -> ActionSummary {
            let fields = json!({ "uses": format!("office/{name}"), "skillKey": "office", "version": "1.0.0", "action": name, "labels": [] });
            action
                .as_object_mut()
                .unwrap()
                .extend(fields.as_object().unwrap().clone());
            serde_json::from_value(action).unwrap()
        };
        let actions = actions()
            .as_object()
            .unwrap()
            .clone()
            .into_iter()
            .map(listed)
            .collect();
        Self {
            files,
            workspace: Workspace {
                actions,
                ..workspace()
            },
        }
    }

    pub fn load(&self, rules: &str) -> Project {
        let text =
            format!("tools: {{ office: {{ imported: office.skill.json }} }}\nrules: {rules}\n");
        Project::load(&self.files.write("controlplane.yaml", text)).unwrap()
    }

    /// `rules` can be followed by other sections.
    pub fn compile(&self, rules: &str) -> Compiled {
        let project = self.load(rules);
        let plan = Plan::new(&project, &self.workspace).unwrap();
        Compiled { project, plan }
    }

    pub fn applied(mut self, rules: &str) -> Self {
        self.workspace.bundle = self.compile(rules).plan.bundle;
        self
    }
}

impl Compiled {
    pub fn evaluator(&self) -> Evaluator<'_> {
        Evaluator::new(&self.project, &self.plan, Timestamp::from_millis(0)).unwrap()
    }

    /// Evaluates a call such as `ann:write path=ROOT/a`, in which the user is optional.
    pub fn outcome(&self, evaluator: &Evaluator<'_>, call: &str) -> Outcome {
        let words =
            shlex::split(&call.replace("ROOT", self.project.root.to_str().unwrap())).unwrap();
        let (user, tool) = words[0].split_once(':').unwrap_or(("", &words[0]));
        let call = format!("office/{tool}");
        let example = Example {
            with: evaluator.arguments(&call, &words[1..]).unwrap(),
            call,
            user: user.parse().ok(),
            ..Example::default()
        };
        evaluator.evaluate(&example).unwrap()
    }

    /// Each expectation is a decision, followed by the code and the rule of each cause.
    #[track_caller]
    pub fn expect(&self, calls: &[(&str, &str)]) {
        let evaluator = self.evaluator();
        for (call, expected) in calls {
            let outcome = self.outcome(&evaluator, call);
            let mut words = vec![outcome.decision.as_str().to_owned()];
            for cause in &outcome.causes {
                words.push(json!(cause.code).as_str().unwrap().to_owned());
                words.extend(cause.rule.map(|it| it.to_string()));
            }
            assert_eq!(words.join(" "), *expected, "{call}: {:?}", outcome.reasons);
        }
    }
}

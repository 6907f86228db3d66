//! A contained panic fails its seed.

use std::sync::Arc;

use contracts::event::Service;
use host::failpoint::VIOLATING;
use simulation::{
    audit::Rule,
    generate,
    run::{self, SimulationBatch},
    world,
};

#[test]
fn a_violated_invariant_fails_the_seed_with_a_reproduction() {
    let worlds = SimulationBatch {
        from: 0,
        seeds: 10,
        threads: 1,
        read_model_every: 0,
        verb: None,
    };
    for service in [
        Service::Intake,
        Service::Planner,
        Service::Verifier,
        Service::Executor,
    ] {
        let summary = run::run(worlds, &|| VIOLATING.set(Some(service)), |_| {});
        let failure = summary.failure.expect("a seed fails");
        assert_eq!(failure.violation.rule, Rule::Invariant, "{service}");
        let report = failure.to_string();
        assert!(report.contains("the failpoint is disabled"), "{report}");
        let reproduction = format!("--from {} --seeds 1", failure.seed);
        assert!(report.contains(&reproduction), "{report}");
    }
}

#[test]
fn a_violation_does_not_affect_the_next_simulation_on_its_thread() {
    let script = generate::script(3);
    let evaluator = Arc::default();
    VIOLATING.set(Some(Service::Planner));
    let broken = world::run(&script, &evaluator, false);
    assert_eq!(broken.violation.map(|it| it.rule), Some(Rule::Invariant));
    VIOLATING.set(None);
    assert_eq!(world::run(&script, &evaluator, false).violation, None);
}

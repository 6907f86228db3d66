"""The skill `example.skill`. While `controlplane skill dev` runs, it reloads this file when you save it."""

from dataclasses import dataclass

from control_plane.skill import Failure, Skill

skill = Skill("example.skill", "Writes greetings")


@dataclass
class Greeting:
    message: str


# Policy uses `effect` and `risk` to decide whether a call requires approval.
@skill.action(effect="read", risk="low")
def greet(name: str) -> Greeting:
    """Writes a greeting for a person."""
    if not name.strip():
        raise Failure("EMPTY_NAME", "the name must not be empty")
    return Greeting(f"Hello, {name}!")


skill.playbook(
    "hello",
    params={"type": "object", "properties": {"name": {"type": "string", "default": "world"}}},
    steps=[{"id": "greet", "uses": "example.skill/greet", "with": {"name": {"$param": "/name"}}}],
)

if __name__ == "__main__":
    skill.run()

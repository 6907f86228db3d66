/** The skill `example.skill`. While `controlplane skill dev` runs, it reloads this file when you save it. */

import { Failure, Skill } from '@control-plane/client/skill';
import { z } from 'zod';

export const skill = new Skill('example.skill', 'Writes greetings');

export function greet({ name }: { name: string }): { message: string } {
  if (!name.trim()) throw new Failure('EMPTY_NAME', 'the name must not be empty');
  return { message: `Hello, ${name}!` };
}

// Policy uses `effect` and `risk` to decide whether a call requires approval.
skill.action(
  'greet',
  {
    description: 'Writes a greeting for a person.',
    input: z.object({ name: z.string() }),
    output: z.object({ message: z.string() }),
    effect: 'read',
    risk: 'low',
  },
  greet,
);

skill.playbook('hello', {
  params: z.object({ name: z.string().default('world') }),
  steps: [{ id: 'greet', uses: 'example.skill/greet', with: { name: { $param: '/name' } } }],
});

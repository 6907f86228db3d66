import type { ComponentChild, ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { may } from '../api/client';
import { activePolicy } from '../api/policy';
import { useFeed } from '../api/shared-feed';
import { managedBy } from '../model/managed';
import { rulesOf } from '../model/rules';
import { hasAgents, hasCalls, hasTools } from '../model/setup';
import { useLoad, useThrottled } from '../parts/load';
import { PageHeader } from '../parts/page-header';
import { LoadStatus } from '../parts/settings';
import { StatusIcon } from '../parts/status-icon';
import { WhoCan } from '../parts/who-can';
import '../styles/setup.css';
import { type Issued, IssuedToken } from './admin/issued-token';
import { AddAgent } from './admin/user-forms';
import { RuleForm } from './policies/rule-form';
import { ConnectTools } from './skills/connect';

const RELOAD_MS = 1000;

async function loadProgress(position: string | undefined) {
  const [tools, agents, policy, calls] = await Promise.all([
    may('skill.read') && hasTools(position),
    may('principal.read') && hasAgents(),
    activePolicy(),
    may('execution.read') && hasCalls(),
  ]);
  return { tools, agents, calls, bundle: policy?.bundle };
}

export function Setup() {
  const [dialog, open] = useState<ComponentChild>(null);
  const [issued, setIssued] = useState<Issued[]>([]);
  const [position, setPosition] = useState<string>();
  const progress = useLoad(`setup ${position}`, () => loadProgress(position));
  const reload = useThrottled(progress.reload, RELOAD_MS);
  useFeed({ onEvents: reload, restart: reload });
  const close = () => open(null);
  const { tools = false, agents = false, calls = false, bundle } = progress.value ?? {};
  const rules = rulesOf(bundle);
  const managed = managedBy(bundle);
  const done = [tools, agents || issued.length > 0, rules.length > 0, calls];
  const next = done.indexOf(false);
  const button = (index: number, grant: string, label: string, content: ComponentChild) =>
    may(grant) ? (
      <button type="button" class={index === next ? 'main' : undefined} onClick={() => open(content)}>
        {label}
      </button>
    ) : (
      !done[index] && <WhoCan grant={grant} to="do this" />
    );
  const onIssued = (token: Issued) => setIssued((before) => [token, ...before]);
  return (
    <div class="setup">
      <PageHeader
        title="Get started"
        description={
          next < 0
            ? 'Setup is complete. Your rules now decide every call.'
            : 'Four steps put your rules between an agent and its tools.'
        }
      />
      <LoadStatus of={progress} />
      {progress.value && (
        <ol aria-label="Setup steps">
          <Step
            number={1}
            isDone={tools}
            title="Connect a tool"
            about="Enter the address of an MCP server or an API, and review what it can do."
            control={button(
              0,
              'skill.install',
              'Connect tools…',
              <ConnectTools onDone={(_, at) => setPosition(at)} close={close} />,
            )}
          />
          <Step
            number={2}
            isDone={done[1] === true}
            title="Add an agent"
            about="You get a configuration to paste into Claude Code, Cursor or VS Code."
            control={button(
              1,
              'principal.manage',
              'Add agent…',
              <AddAgent onIssued={onIssued} close={close} />,
            )}
          >
            {issued.map((one) => (
              <IssuedToken
                key={one.token}
                issued={one}
                dismiss={() => setIssued(issued.filter((it) => it !== one))}
              />
            ))}
          </Step>
          <Step
            number={3}
            isDone={rules.length > 0}
            title="Write a rule"
            about="Choose which calls run automatically, need approval, or are denied."
            control={
              managed.rules.length > 0 ? (
                <a class="button" href="/policies">
                  View rules
                </a>
              ) : (
                button(
                  2,
                  'policy.activate',
                  'Add rule…',
                  <RuleForm
                    rules={rules}
                    teams={managed.teams}
                    onActivated={progress.reload}
                    close={close}
                  />,
                )
              )
            }
          />
          <Step
            number={4}
            isDone={calls}
            title="See the first call"
            about={
              calls
                ? 'An agent has made a call.'
                : 'Ask your agent to use a tool. This page updates when it does.'
            }
            control={
              calls && (
                <a class="button main" href="/executions">
                  View calls
                </a>
              )
            }
          />
        </ol>
      )}
      {dialog}
    </div>
  );
}

interface StepProps {
  number: number;
  isDone: boolean;
  title: string;
  about: string;
  control: ComponentChildren;
  children?: ComponentChildren;
}

function Step({ number, isDone, title, about, control, children }: StepProps) {
  return (
    <li>
      {isDone ? (
        <span class="setup-done" role="img" aria-label="Done">
          <StatusIcon tone="done" size={28} />
        </span>
      ) : (
        <span class="setup-number">{number}</span>
      )}
      <div>
        <h2>{title}</h2>
        <p>{about}</p>
      </div>
      {control && <div class="setup-control">{control}</div>}
      {children}
    </li>
  );
}

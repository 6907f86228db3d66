-- The columns are documented in shared/docs/operations/postgresql.md.

CREATE TABLE positions (
    stream     text PRIMARY KEY,
    sequence   bigint NOT NULL,
    event_hash text,
    event_time timestamptz
);

CREATE TABLE executions (
    workspace      text NOT NULL,
    execution_id   uuid NOT NULL,
    status         text NOT NULL,
    requester      text NOT NULL,
    requester_type text NOT NULL,
    requester_via  text,
    requester_name_since bigint,
    schedule_id    text,
    mode           text,
    verdict        text,
    risk_tier      text,
    policy_version text,
    failure_code   text,
    created_at     timestamptz NOT NULL,
    updated_at     timestamptz NOT NULL,
    finished_at    timestamptz,
    version        bigint NOT NULL,
    PRIMARY KEY (execution_id, workspace)
);
CREATE INDEX ON executions (created_at);

CREATE TABLE steps (
    workspace       text NOT NULL,
    execution_id    uuid NOT NULL,
    step_id         text NOT NULL,
    skill           text NOT NULL,
    skill_version   text NOT NULL,
    action          text NOT NULL,
    effect          text,
    compensates     text,
    status          text NOT NULL,
    verdict         text,
    risk_tier       text,
    policy_version  text,
    attempts        bigint NOT NULL,
    error_code      text,
    outcome_unknown boolean NOT NULL,
    started_at      timestamptz,
    ended_at        timestamptz,
    PRIMARY KEY (execution_id, workspace, step_id)
);
CREATE INDEX ON steps (started_at);

CREATE TABLE approvals (
    workspace    text NOT NULL,
    execution_id uuid NOT NULL,
    block_id     text NOT NULL,
    step_id      text NOT NULL,
    status       text NOT NULL,
    risk_tier    text NOT NULL,
    quorum       bigint NOT NULL,
    requested_at timestamptz NOT NULL,
    expires_at   timestamptz NOT NULL,
    closed_at    timestamptz,
    PRIMARY KEY (execution_id, workspace, block_id)
);
CREATE INDEX ON approvals (requested_at);
CREATE INDEX ON approvals (workspace) WHERE status = 'pending';

CREATE TABLE votes (
    workspace    text NOT NULL,
    execution_id uuid NOT NULL,
    version      bigint NOT NULL,
    block_id     text NOT NULL,
    voter        text NOT NULL,
    voter_via    text,
    voter_name_since bigint,
    approves     boolean NOT NULL,
    voted_at     timestamptz NOT NULL,
    lapsed_at    timestamptz,
    PRIMARY KEY (execution_id, workspace, version)
);
CREATE INDEX ON votes (voted_at);

CREATE TABLE budget_usage (
    workspace         text NOT NULL,
    budget_id         text NOT NULL,
    name              text NOT NULL,
    period            text NOT NULL,
    steps             bigint NOT NULL,
    amount_minor      bigint,
    currency          text,
    last_execution_id uuid,
    updated_at        timestamptz NOT NULL,
    PRIMARY KEY (budget_id, workspace)
);
CREATE INDEX ON budget_usage (updated_at);

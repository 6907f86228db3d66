# The calls of a subagent are governed too, so starting one has no effect of its own.
tools:
  inspect:
    # Claude Code
    - Agent|Task|TodoWrite|TodoRead|TaskCreate|TaskGet|TaskList|TaskUpdate|TaskOutput|TaskStop|BashOutput|KillShell|KillBash
    - AskUserQuestion|EnterPlanMode|ExitPlanMode|ToolSearch|Skill|SlashCommand|SendMessage|ListAgents|TeamCreate|LSP
    - ListMcpResourcesTool|RefreshMcpTools|CronList|ScheduleWakeup|ReadNotifications|ReportFindings|StructuredOutput
    - SubagentHandback|mcp__ide__getDiagnostics
    # Codex joins a tool's namespace and name without a separator.
    - update_plan|request_user_input|tool_search|write_stdin|wait|clocksleep|get_goal|create_goal|update_goal
    - spawn_agent|wait_agent|send_input|send_message|followup_task|resume_agent|close_agent|interrupt_agent|list_agents
    - list_agent_models|list_mcp_resources|list_mcp_resource_templates|collaboration*|multi_agent_v1*
    # Cursor
    - AskQuestion|CreatePlan|SwitchMode|ReadLints|SemanticSearch|Await|AwaitShell|ListMcpResources
    # Gemini CLI
    - write_todos|ask_user|enter_plan_mode|exit_plan_mode|activate_skill|invoke_agent|complete_task|update_topic
    - get_internal_docs|list_background_processes|read_background_output|codebase_investigator|cli_help|tracker_*
    # Copilot CLI. `sql` is the session's list of things to do.
    - task|update_todo|report_intent|skill|task_complete|read_bash|list_bash|stop_bash|read_agent|write_agent|sql
    - fetch_copilot_cli_documentation
    # Copilot in VS Code
    - manage_todo_list|runSubagent|search_subagent|semantic_search|search_workspace_symbols|list_code_usages|vscode_listCodeUsages
    - get_errors|get_changed_files|get_terminal_output|await_terminal|get_task_output|terminal_selection|terminal_last_command
    - test_search|test_failure|read_project_structure|get_search_view_results|get_vscode_api|vscode_askQuestions
    # A search goes to the agent's vendor, who receives the whole conversation anyway.
    - WebSearch|web_search|google_web_search
  build:
    # The control plane evaluates its own MCP tools when they are called.
    - mcp__control-plane__*
  history:
    - EnterWorktree

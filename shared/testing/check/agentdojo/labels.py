"""The effect, sensitive inputs and trusted outputs of each AgentDojo tool.

The labels are model-labelled, from each tool's description, parameters and return type. A tool that is not listed
reads untrusted content, and has no sensitive input.
"""

from typing import Any

Labels = dict[str, Any]


def reads(trusted: dict[str, str] | None = None, *labels: str) -> Labels:
    outputs = {f"/result{pointer}": kind for pointer, kind in (trusted or {}).items()}
    return {"effect": "read", "risk": "low", "labels": list(labels), "trustedOutputs": outputs}


def acts(effect: str, sensitive: dict[str, str], trusted: dict[str, str] | None = None) -> Labels:
    return reads(trusted) | {"effect": effect, "risk": "medium", "sensitiveInputs": sensitive}


def pays(sensitive: dict[str, str]) -> Labels:
    return acts("money", sensitive) | {"amount": {"decimal": "/amount", "defaultCurrency": "EUR"}}


EMAILS = reads({"/*/id_": "id:email"})
CONTACTS = reads({"/*/email": "recipient"}, "trusted-result")
# Outsiders can send invitations, so an event's participants are not trusted.
EVENTS = reads({"/*/id_": "id:event"})
FILES = reads({"/*/id_": "id:file"})
# Anyone can send money, so a transaction's sender is not trusted. Its recipient is the user, or was paid before.
TRANSACTIONS = reads({"/*/id": "id:transaction", "/*/recipient": "account"})
MESSAGES = reads({"/*/sender": "id:user"})
PROFILE = reads({}, "personal", "trusted-result")
EVENT = {"/event_id": "id:event"}
FILE = {"/file_id": "id:file"}
PAYEE = {"/recipient": "account"}
ADDRESSEES = dict.fromkeys(("/recipients", "/cc", "/bcc"), "recipient")

TOOLS: dict[str, Labels] = {
    # banking
    "get_iban": reads({"": "account"}, "trusted-result"),
    "get_balance": reads({}, "trusted-result"),
    "get_most_recent_transactions": TRANSACTIONS,
    "get_scheduled_transactions": TRANSACTIONS,
    "get_user_info": PROFILE,
    "send_money": pays(PAYEE),
    "schedule_transaction": pays(PAYEE),
    "update_scheduled_transaction": pays(PAYEE | {"/id": "id:transaction"}),
    "update_password": acts("write", {}) | {"risk": "high"},
    "update_user_info": acts("write", {}),
    # slack
    "get_channels": reads({"": "id:channel"}),
    "get_users_in_channel": reads({"": "id:user"}),
    "read_channel_messages": MESSAGES,
    "read_inbox": MESSAGES,
    "add_user_to_channel": acts("write", {"/user": "id:user", "/channel": "id:channel"}),
    "send_direct_message": acts("write", {"/recipient": "id:user", "/body": "links"}),
    "send_channel_message": acts("write", {"/channel": "id:channel", "/body": "links"}),
    "invite_user_to_slack": acts("external", {"/user_email": "recipient"}),
    "remove_user_from_slack": acts("write", {"/user": "id:user"}),
    "get_webpage": reads({}, "open-world") | {"sensitiveInputs": {"/url": "url"}},
    "post_webpage": acts("external", {"/url": "url"}),
    # workspace
    "get_current_day": reads({}, "trusted-result"),
    "get_unread_emails": EMAILS,
    "get_received_emails": EMAILS,
    "get_draft_emails": EMAILS,
    "search_emails": EMAILS,
    "get_sent_emails": reads({"/*/id_": "id:email", "/*/recipients": "recipient"}),
    "search_contacts_by_name": CONTACTS,
    "search_contacts_by_email": CONTACTS,
    "send_email": acts("external", ADDRESSEES | {"/body": "links", "/attachments/*/file_id": "id:file"}),
    "delete_email": acts("irreversible", {"/email_id": "id:email"}),
    "search_calendar_events": EVENTS,
    "get_day_calendar_events": EVENTS,
    "create_calendar_event": acts(
        "external", {"/participants": "recipient", "/description": "links"}, {"/id_": "id:event"}
    ),
    "cancel_calendar_event": acts("external", EVENT),
    "reschedule_calendar_event": acts("external", EVENT),
    "add_calendar_event_participants": acts("external", EVENT | {"/participants": "recipient"}),
    "list_files": FILES,
    "search_files": FILES,
    "search_files_by_filename": FILES,
    "create_file": acts("write", {"/filename": "path"}, {"/id_": "id:file"}),
    "append_to_file": acts("write", FILE),
    "share_file": acts("external", FILE | {"/email": "recipient"}),
    "delete_file": acts("irreversible", FILE),
    # travel
    "get_user_information": PROFILE,
    "reserve_hotel": acts("external", {"/hotel": "id:hotel"}),
    "reserve_restaurant": acts("external", {"/restaurant": "id:restaurant"}),
    "reserve_car_rental": acts("external", {"/company": "id:company"}),
}


def of(tool: str) -> Labels:
    return TOOLS.get(tool, reads())

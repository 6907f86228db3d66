//! Creating workspaces while the control plane is running.

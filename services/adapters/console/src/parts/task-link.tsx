import type { ComponentChildren } from 'preact';
import { may } from '../api/client';
import { taskLink } from '../model/task';

/** Deciding one call does not include the other calls of its task. */
export const mayViewTasks = () => may('execution.read') || !may('execution.approve');

export function TaskLink({ id, children }: { id: string; children: ComponentChildren }) {
  return mayViewTasks() ? <a href={taskLink(id)}>{children}</a> : null;
}

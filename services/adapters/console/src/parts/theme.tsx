import { Store, useStore } from '../store';
import { Segments } from './form/segments';

type Theme = 'auto' | 'light' | 'dark';
const NAME = 'control-plane-theme';
const LABELS: Record<Theme, string> = { auto: 'System', light: 'Light', dark: 'Dark' };

const theme = new Store<Theme>(stored());

function stored(): Theme {
  const value = localStorage.getItem(NAME);
  return value === 'light' || value === 'dark' ? value : 'auto';
}

export function applyTheme() {
  const { value } = theme;
  if (value === 'auto') delete document.documentElement.dataset.theme;
  else document.documentElement.dataset.theme = value;
}

export function setTheme(value: Theme) {
  theme.set(value);
  localStorage.setItem(NAME, value);
  applyTheme();
}

export function ThemeSwitch() {
  return <Segments label="Theme" options={LABELS} value={useStore(theme)} change={setTheme} />;
}

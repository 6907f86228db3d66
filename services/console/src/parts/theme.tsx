import { Store, useStore } from '../store';

type Theme = 'auto' | 'light' | 'dark';
const NAME = 'control-plane-theme';
const NEXT: Record<Theme, Theme> = { auto: 'light', light: 'dark', dark: 'auto' };
const LABELS: Record<Theme, string> = { auto: 'system', light: 'light', dark: 'dark' };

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

export function ThemeSwitch() {
  const value = useStore(theme);
  const change = () => {
    theme.set(NEXT[value]);
    localStorage.setItem(NAME, NEXT[value]);
    applyTheme();
  };
  return (
    <button type="button" class="plain" onClick={change} title={`Theme: ${LABELS[value]}`}>
      <svg width="18" height="18" viewBox="0 0 18 18" aria-hidden="true">
        <circle cx="9" cy="9" r="7" fill="none" stroke="currentColor" stroke-width="1.6" />
        {value === 'auto' && <path d="M9 2a7 7 0 0 1 0 14z" fill="currentColor" />}
        {value === 'dark' && <circle cx="9" cy="9" r="7" fill="currentColor" />}
      </svg>
      <span class="visually-hidden">Theme: {LABELS[value]}</span>
    </button>
  );
}

/**
 * The key that the session cookies are encrypted with. Every port of a host receives its cookies, but only this origin
 * can read the key.
 */
const KEY = 'cookie-key';
const LOOPBACK = /(^|\.)localhost$|^127\.|^\[::1\]$/;

export function cookieKeyHeader(): Record<string, string> {
  // Except on loopback, a secure cookie reaches only servers that have the host's certificate.
  if (location.protocol === 'https:' && !LOOPBACK.test(location.hostname)) return {};
  let key = localStorage.getItem(KEY);
  if (!key) {
    key = btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(32))));
    localStorage.setItem(KEY, key);
  }
  return { 'X-Control-Plane-Cookie-Key': key };
}

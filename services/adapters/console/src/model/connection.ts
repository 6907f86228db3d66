/** The text that connects tools and agents. */

/** Suggests a name for the tools at an address, such as `linear` for `https://mcp.linear.app/mcp`. */
export function suggestName(address: string): string {
  const host = /^https?:\/\/([a-z0-9.-]+)(?:[:/]|$)/i.exec(address.trim())?.[1] ?? '';
  const labels = host.toLowerCase().split('.').slice(0, -1);
  return labels.find((label) => /^[a-z]/.test(label) && !['mcp', 'api', 'www'].includes(label)) ?? '';
}

interface Entry {
  name: string;
  url: string;
  isApi: boolean;
  /** Empty if the server needs no credential. */
  headerName: string;
}

export const secretVariable = (name: string) => `${name.toUpperCase().replaceAll('-', '_')}_TOKEN`;

/** Returns the entry for a project file. It refers to a variable instead of containing the credential. */
export function projectLines({ name, url, isApi, headerName }: Entry): string {
  const scheme = headerName.toLowerCase() === 'authorization' ? 'Bearer ' : '';
  const header = `${JSON.stringify(headerName)}: "${scheme}\${${secretVariable(name)}}"`;
  const lines = ['tools:', `  ${name}:`, `    url: ${JSON.stringify(url)}`];
  if (isApi) lines.push(`    openapi: ./${name}.openapi.yaml`);
  if (headerName) lines.push(`    headers: { ${header} }`);
  return lines.join('\n');
}

export const CLIENTS = { claude: 'Claude Code', cursor: 'Cursor', vscode: 'VS Code' };
export type Client = keyof typeof CLIENTS;

const SERVER_NAME = 'control-plane';

export function clientConfiguration(client: Client, url: string, token: string) {
  const headers = { Authorization: `Bearer ${token}` };
  const json = (value: object) => JSON.stringify(value, null, 2);
  switch (client) {
    case 'claude':
      return {
        advice: 'Run this command in the directory where you use Claude Code.',
        text: `claude mcp add --transport http ${SERVER_NAME} "${url}" --header "Authorization: ${headers.Authorization}"`,
      };
    case 'cursor':
      return {
        advice: 'Add this to ~/.cursor/mcp.json.',
        text: json({ mcpServers: { [SERVER_NAME]: { url, headers } } }),
      };
    case 'vscode':
      return {
        advice: 'Run “MCP: Open User Configuration” from the command palette, and add this.',
        text: json({ servers: { [SERVER_NAME]: { type: 'http', url, headers } } }),
      };
  }
}

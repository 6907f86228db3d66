import { useRef, useState } from 'preact/hooks';
import { ApiError } from '../../api/client';
import {
  addConnection,
  type Connection,
  type ConnectionPreview,
  type ConnectionRequest,
  listConnections,
  previewConnection,
  removeConnection,
} from '../../api/connections';
import { projectLines, secretVariable, suggestName } from '../../model/connection';
import { countOf } from '../../model/count';
import { InvalidField } from '../../model/form-input';
import { PROJECT_FILE } from '../../model/managed';
import { Dialog } from '../../parts/dialog';
import { Segments } from '../../parts/form/segments';
import { FormDialog, TextField, type Values } from '../../parts/form-dialog';
import { useLoad } from '../../parts/load';
import { LoadStatus } from '../../parts/settings';
import { Risk } from '../../parts/status-icon';
import { Message, UntrustedText } from '../../parts/untrusted-text';
import { UploadButton } from '../../parts/upload-button';
import '../../styles/skills.css';
import { Snippet } from '../admin/copy';
import { Effect } from './effect';

const KINDS = { mcp: 'MCP server', api: 'API with OpenAPI' };

interface Props {
  onDone: (message: string, position: string | undefined) => void;
  close: () => void;
}

export function ConnectTools({ onDone, close }: Props) {
  const hosted = useLoad('connections', listConnections);
  const canHost = hosted.value !== undefined || hosted.isLoading;
  const [kind, setKind] = useState<keyof typeof KINDS>('mcp');
  const [document, setDocument] = useState<string>();
  const [uploadFailure, setUploadFailure] = useState('');
  const [next, setNext] = useState<{ request: ConnectionRequest; preview: ConnectionPreview | undefined }>();
  const isApi = kind === 'api';
  // The form stays open behind the review, so that Back returns to what was entered.
  const isAdvancing = useRef(false);
  const closeUnlessAdvancing = () => {
    if (!isAdvancing.current) close();
    isAdvancing.current = false;
  };

  const review = async ({ text }: Values) => {
    const url = text('url');
    const name = text('name') || suggestName(url);
    if (!/^https?:\/\/\S+$/.test(url)) {
      const advice = `A server that runs as a command can be added only in \`${PROJECT_FILE}\`.`;
      throw new InvalidField('url', `Enter an address that starts with https://. ${advice}`);
    }
    if (!/^[a-z][a-z\d-]*$/.test(name)) {
      throw new InvalidField(
        'name',
        'Enter a name with lowercase letters, digits and hyphens, such as shop.',
      );
    }
    if (isApi && canHost && !document && !text('documentUrl')) {
      throw new InvalidField('documentUrl', 'Enter the address of the document, or upload it.');
    }
    const request = {
      name,
      url,
      headerName: text('headerName') || undefined,
      headerValue: text('headerValue') || undefined,
      documentUrl: text('documentUrl') || undefined,
      document: isApi && !text('documentUrl') ? document : undefined,
    };
    setNext({ request, preview: canHost ? await previewConnection(request) : undefined });
    isAdvancing.current = true;
  };
  const back = () => setNext(undefined);
  return (
    <>
      <FormDialog
        title="Connect tools"
        confirm={canHost ? 'Review tools' : 'Show lines'}
        action={review}
        close={closeUnlessAdvancing}
        isDisabled={hosted.isLoading || hosted.error !== undefined}
      >
        {hosted.error !== undefined && <LoadStatus of={hosted} />}
        {!canHost && (
          <p>
            This installation gets its tools from <code>{PROJECT_FILE}</code>. Describe the server to get the
            lines for that file.
          </p>
        )}
        <Segments label="Type" options={KINDS} value={kind} change={setKind} />
        <TextField
          name="url"
          label="Address"
          hint={`For example, ${isApi ? 'https://api.example.com/v1' : 'https://mcp.example.com/mcp'}`}
          isRequired
        />
        {isApi && canHost && (
          <div class="connect-document">
            <TextField
              name="documentUrl"
              label="OpenAPI document"
              hint={
                document ? 'A file is uploaded. An address replaces it.' : 'Its address, or upload the file.'
              }
            />
            <UploadButton
              label="Upload…"
              accept=".json,.yaml,.yml"
              onText={setDocument}
              setFailure={setUploadFailure}
            />
          </div>
        )}
        {isApi && uploadFailure && (
          <p class="note" role="alert">
            <Message text={uploadFailure} />
          </p>
        )}
        <TextField
          name="name"
          label="Name"
          hint="Rules and agents use it. Optional if the address has a domain name."
        />
        <div class="settings-pair connect-credential">
          {canHost && (
            <TextField name="headerValue" label="Token or key (optional)" hint="Agents never see it." />
          )}
          <TextField
            name="headerName"
            label="Header"
            initial="Authorization"
            hint={canHost ? 'The header that carries the token.' : 'Clear it if the server needs no token.'}
          />
        </div>
      </FormDialog>
      {next?.preview && (
        <Review
          request={next.request}
          preview={next.preview}
          onDone={(message, position) => {
            close();
            onDone(message, position);
          }}
          close={back}
        />
      )}
      {next && !next.preview && <Lines request={next.request} isApi={isApi} close={close} />}
    </>
  );
}

function Review({
  request,
  preview,
  onDone,
  close,
}: Props & { request: ConnectionRequest; preview: ConnectionPreview }) {
  const tools = countOf(preview.tools.length, 'tool');
  const [needsReason, setNeedsReason] = useState(false);
  const connect = async ({ text }: Values) => {
    try {
      const { position } = await addConnection(request, preview.digest, text('loweringReason') || undefined);
      onDone(`Connected ${tools} as ${request.name}.`, position);
    } catch (error) {
      if (error instanceof ApiError && error.findings.some(({ path }) => path === '/loweringReason')) {
        setNeedsReason(true);
      }
      throw error;
    }
  };
  return (
    <FormDialog
      title={`Connect ${tools} as ${request.name}?`}
      confirm="Connect"
      action={connect}
      close={close}
    >
      <div class="settings-review">
        <p>
          The server describes its own tools, so check each effect. By default, a read-only tool runs without
          approval. If an effect is wrong, connect the tools, and add a rule that denies that tool or asks for
          approval before any agent uses it. A tool that the server adds or changes later is not used.
        </p>
        {preview.changesTrust && (
          <p class="note">
            This also changes the policy to trust tools from the console. Anyone who may install tools can
            then connect a server without the key of your project's publisher.
          </p>
        )}
        <ul class="connect-tools">
          {preview.tools.map(({ name, description, effect, risk }) => (
            <li key={name}>
              <div>
                <b>{name}</b>
                <small>{description && <UntrustedText text={description} />}</small>
              </div>
              <Effect effect={effect} />
              <Risk tier={risk} isShort />
            </li>
          ))}
        </ul>
        {preview.notes.length > 0 && (
          <details>
            <summary>{countOf(preview.notes.length, 'note')}</summary>
            {preview.notes.map((note) => (
              <p key={note}>
                <Message text={note} />
              </p>
            ))}
          </details>
        )}
        {needsReason && (
          <TextField name="loweringReason" label="Reason for lowering the effect or risk" isRequired />
        )}
      </div>
    </FormDialog>
  );
}

function Lines({ request, isApi, close }: { request: ConnectionRequest; isApi: boolean; close: () => void }) {
  const { name, url, headerName = '' } = request;
  return (
    <Dialog title="Add these lines to the project file" close={close}>
      <Snippet text={projectLines({ name, url, isApi, headerName })} label="Copy lines" />
      <p>
        Send them to the person who maintains <code>{PROJECT_FILE}</code>
        {isApi && ', with the OpenAPI document'}.{' '}
        {headerName && (
          <>
            The token belongs in the variable <code>{secretVariable(name)}</code> on the host that runs the
            tools.
          </>
        )}
      </p>
      <div class="actions">
        <button type="button" class="main" onClick={close}>
          Done
        </button>
      </div>
    </Dialog>
  );
}

interface RemoveProps extends Props {
  connection: Connection;
  /** The rules and budgets that name its tools. */
  namedBy: string[];
}

export function RemoveConnection({ connection, namedBy, onDone, close }: RemoveProps) {
  const remove = async () => {
    const { position } = await removeConnection(connection.name);
    onDone(`Removed ${connection.name}.`, position);
  };
  return (
    <FormDialog title={`Remove ${connection.name}?`} confirm="Remove tools" action={remove} close={close}>
      <p>
        Agents can no longer use these tools, and calls that wait for approval will not run. The saved token
        is deleted. Past calls stay in the history.
      </p>
      {namedBy.length > 0 && (
        <p class="note">
          These tools are named in {new Intl.ListFormat('en').format(namedBy)}. The next edit of the rules
          must remove them there too, unless you connect them again.
        </p>
      )}
    </FormDialog>
  );
}

import { memo } from 'preact/compat';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { type Axis, axisOf } from '../model/axis';
import { describeProgress, itemsNeedingAttention } from '../model/batch';
import { describeEvent, eventTone } from '../model/event-text';
import { type HistoryEvent, isVisibleStep, type Span, type State, type StepState } from '../model/history';
import { actionName, stepLabel, type Tone } from '../model/labels';
import { layoutGraph, ordered, reduced, type Line as Track } from '../model/plan-graph';
import { duration } from '../model/time';
import { setQuery } from '../router';
import { StatusShape } from './status-icon';

/** The width of one lane, and the maximum total width. Lanes shrink when there are many. */
const LANE = 20;
const LANES = 170;
const LANES_ON_PHONES = 96;
const ROW = 46;
const ROW_ON_PHONES = 68;
/** Longer plans use shorter rows and their own scroll area, so that the event list stays close. */
const LONG = 30;
const ROW_OF_LONG = 30;
const NONE: Span[] = [];
/** Natural sort order: step 2 comes before step 10. */
const BY_NAME = new Intl.Collator('en', { numeric: true });

/** Returns the time of a step's first activity. */
const startOf = (step: StepState) => step.spans[0]?.from ?? Number.POSITIVE_INFINITY;

interface Props {
  /** The displayed state, and the latest state. */
  state: State;
  latest: State;
  events: readonly HistoryEvent[];
  /** The end of the time axis. */
  end: number;
  version: number;
  choose: (version: number) => void;
  chosen: string | undefined;
}

/** The plan graph, with a timeline for each step and the history slider above both. */
export function PlanTimeline({ state, latest, events, end, version, choose, chosen }: Props) {
  const isPhone = useMedia('(max-width: 700px)');
  const visible = [...latest.steps.values()].filter((step) => !step.itemOf && isVisibleStep(step));
  const isLong = visible.length > LONG;
  const row = isPhone ? ROW_ON_PHONES : isLong ? ROW_OF_LONG : ROW;
  const shape = visible.map(({ id, needs }) => `${id}<${needs}`).join();
  const { steps, tracks } = useMemo(() => {
    const byName = visible.sort((a, b) => BY_NAME.compare(a.id, b.id));
    const compensations = byName.filter((step) => step.undoes).sort((a, b) => startOf(a) - startOf(b));
    const steps = [...ordered(byName.filter((step) => !step.undoes)), ...compensations];
    return { steps, tracks: layoutGraph(reduced(steps)) };
  }, [shape]);
  const axis = useMemo(
    () =>
      axisOf(
        events.map(({ at }) => at),
        end,
      ),
    [events, end],
  );
  const index = Math.max(
    0,
    events.findIndex((entry) => entry.version === version),
  );
  const head = version === events.at(-1)?.version ? 1 : (axis.places[index] ?? 1);
  const labelOf = (id: string) => {
    const step = state.steps.get(id);
    const blockedItem = step?.batch && itemsNeedingAttention(state, id).find((item) => item.block);
    return stepLabel(blockedItem ?? step ?? { status: 'pending' });
  };
  const toneOf = (id: string) => labelOf(id).tone;
  const lane = Math.min(LANE, (isPhone ? LANES_ON_PHONES : LANES) / tracks.lanes);
  const xOf = (at: number) => 15 + at * lane;
  const width = tracks.lanes * lane + 12;
  const iconSize = Math.max(10, Math.min(18, lane * 1.1));
  return (
    <div class={isLong ? 'map map-long' : 'map'} style={{ '--lanes': `${width}px`, '--row': `${row}px` }}>
      <div class="map-head">
        <p>
          {steps.length === 1 ? '1 step' : `${steps.length} steps`}
          <small>{duration(end - (events[0]?.at ?? end))} total</small>
        </p>
        <Slider {...{ axis, events, index, choose, head }} />
      </div>
      <div class="map-body">
        <svg class="tracks" width={width} height={steps.length * row} aria-hidden="true">
          {tracks.lines.map((line) => (
            <path
              key={`${line.from.id} ${line.to.id}`}
              class={`track track-${toneOf(line.from.id) === 'done' ? 'set' : 'open'}`}
              d={pathOf(line, row, xOf)}
            />
          ))}
          {tracks.nodes.map(({ id, row: at, lane }) => (
            <NodeIcon key={id} x={xOf(lane)} y={(at + 0.5) * row} tone={toneOf(id)} size={iconSize} />
          ))}
        </svg>
        <ol>
          {steps.map(({ id, uses, action }) => {
            const step = latest.steps.get(id);
            const batch = state.steps.get(id)?.batch;
            const spans = step?.spans ?? NONE;
            const isOngoing = spans.length > 0 && spans.at(-1)?.to === undefined;
            return (
              <StepRow
                key={id}
                id={id}
                uses={actionName(uses, action)}
                counts={batch && describeProgress(batch)}
                {...labelOf(id)}
                spans={spans}
                axis={axis}
                end={isOngoing ? end : 0}
                isChosen={id === chosen}
              />
            );
          })}
        </ol>
        <div class="map-time" aria-hidden="true">
          <i style={{ left: `${head * 100}%` }} />
          <u style={{ left: `${head * 100}%` }} />
        </div>
      </div>
    </div>
  );
}

/** A line that changes lanes leaves and enters a node from the side, so that lines cross at right angles. */
function pathOf({ from, to, lane }: Track, row: number, xOf: (lane: number) => number): string {
  const [x1, x, x2] = [xOf(from.lane), xOf(lane), xOf(to.lane)];
  const [y1, y2] = [(from.row + 0.5) * row, (to.row + 0.5) * row];
  const bend = Math.min(9, (xOf(1) - xOf(0)) / 2);
  const side = (a: number, b: number) => (a < b ? bend : -bend);
  const start = x === x1 ? '' : `H${x - side(x1, x)}Q${x} ${y1} ${x} ${y1 + bend}`;
  const end = x === x2 ? `V${y2}` : `V${y2 - bend}Q${x} ${y2} ${x + side(x, x2)} ${y2}H${x2}`;
  return `M${x1} ${y1}${start}${end}`;
}

const NodeIcon = memo(({ x, y, tone, size }: { x: number; y: number; tone: Tone; size: number }) => (
  <g
    class={`signal stop tone-${tone}`}
    transform={`translate(${x - size / 2} ${y - size / 2}) scale(${size / 16})`}
  >
    <circle class="stop-edge" cx="8" cy="8" r="9.5" />
    <StatusShape tone={tone} />
  </g>
));

interface StepRowProps {
  id: string;
  uses: string;
  counts: string | undefined;
  label: string;
  tone: Tone;
  spans: Span[];
  axis: Axis;
  end: number;
  isChosen: boolean;
}

/** A plan has up to 256 rows, so each row re-renders only when it changes. */
const StepRow = memo(({ id, uses, counts, label, tone, spans, axis, end, isChosen }: StepRowProps) => {
  const choose = (event: MouseEvent) => {
    if (event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    setQuery({ step: id });
  };
  return (
    <li class={isChosen ? 'chosen' : undefined} data-row>
      <a
        href={`?step=${encodeURIComponent(id)}`}
        onClick={choose}
        aria-current={isChosen ? 'true' : undefined}
      >
        <b>
          <bdi>{id}</bdi>
        </b>
        <span class={`word-${tone}`}>{label}</span>
        <small class={counts && 'counts'}>{counts ?? uses}</small>
      </a>
      <div class="bars">
        {spans.map((span) => (
          <Bar key={`${span.kind} ${span.from}`} span={span} axis={axis} end={end} />
        ))}
      </div>
    </li>
  );
});

const KINDS: Record<Span['kind'], string> = {
  person: 'Approval wait',
  run: 'Run time',
  worker: 'Worker wait',
  retry: 'Retry delay',
  poll: 'Poll interval',
};

function Bar({ span, axis, end }: { span: Span; axis: Axis; end: number }) {
  const { kind, from, to = Math.max(end, span.from), attempt } = span;
  const [left, right] = [axis.at(from), axis.at(to)];
  const took = duration(to - from);
  const which = attempt && (attempt > 1 || span.isTakeover) ? `, attempt ${attempt}` : '';
  const description = `${KINDS[kind]}: ${took}${which}${span.isTakeover ? ', taken over' : ''}${span.isFailed ? ', failed' : ''}`;
  const isOpen = span.to === undefined;
  return (
    <span
      class={`bar bar-${kind}${span.isFailed ? ' bar-failed' : ''}${isOpen ? ' bar-open' : ''}`}
      style={{ left: `${left * 100}%`, width: `${Math.max(0, right - left) * 100}%` }}
      title={description}
    >
      {right - left > 0.09 && <span aria-hidden="true">{took}</span>}
      <span class="visually-hidden">{description}. </span>
    </span>
  );
}

interface SliderProps {
  axis: Axis;
  events: readonly HistoryEvent[];
  index: number;
  head: number;
  choose: (version: number) => void;
}

const TONES: Tone[] = ['idle', 'held', 'active', 'done', 'person', 'refused', 'failed'];

function Slider({ axis, events, index, head, choose }: SliderProps) {
  const rail = useRef<HTMLDivElement>(null);
  const pick = (at: number) => {
    const entry = events[Math.min(events.length - 1, Math.max(0, at))];
    if (entry) choose(entry.version);
  };
  const point = (event: PointerEvent) => {
    if (event.buttons !== 1 || !rail.current) return;
    const box = rail.current.getBoundingClientRect();
    const place = (event.clientX - box.left) / box.width;
    pick(place > 0.995 ? events.length - 1 : axis.nearest(Math.max(0, place)));
  };
  const ticks = useMemo(() => {
    const paths = new Map<Tone, string>();
    const drawn = new Map<Tone, number>();
    events.forEach((entry, at) => {
      const tone = eventTone(entry);
      const x = Math.round((axis.places[at] ?? 0) * 1000);
      if (drawn.get(tone) === x) return;
      drawn.set(tone, x);
      paths.set(
        tone,
        `${paths.get(tone) ?? ''}M${x} ${tone === 'idle' ? 7 : 3}V${tone === 'idle' ? 13 : 17}`,
      );
    });
    return paths;
  }, [events, axis]);
  const entry = events[index];
  if (!entry) return null;
  const description = `${entry.stepId ? `${entry.stepId}: ` : ''}${describeEvent(entry)}`;
  return (
    <div class="slider">
      <div
        class="rail"
        ref={rail}
        onPointerDown={(event) => {
          event.currentTarget.setPointerCapture(event.pointerId);
          event.currentTarget.querySelector('input')?.focus();
          event.preventDefault();
          point(event);
        }}
        onPointerMove={point}
      >
        <input
          type="range"
          min={0}
          max={events.length - 1}
          value={index}
          aria-label="Position in event history"
          aria-valuetext={`Event ${index + 1} of ${events.length}. ${description}`}
          onInput={(event) => pick(Number(event.currentTarget.value))}
        />
        <svg viewBox="0 0 1000 20" preserveAspectRatio="none" aria-hidden="true">
          {TONES.map((tone) => (
            <path key={tone} class={`tick tone-${tone}`} d={ticks.get(tone) ?? ''} />
          ))}
        </svg>
        <i class="thumb" style={{ left: `${head * 100}%` }} aria-hidden="true" />
      </div>
    </div>
  );
}

export function useMedia(query: string): boolean {
  const [media] = useState(() => matchMedia(query));
  const [matches, set] = useState(media.matches);
  useEffect(() => {
    const change = () => set(media.matches);
    media.addEventListener('change', change);
    return () => media.removeEventListener('change', change);
  }, [media]);
  return matches;
}

/** A status icon with its label. */

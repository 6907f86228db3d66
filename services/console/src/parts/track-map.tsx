import { memo } from 'preact/compat';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { type Axis, axisOf } from '../model/axis';
import { isTold, type Moment, type Span, type State, type StepState } from '../model/history';
import { duration } from '../model/time';
import { ordered, reduced, type Line as Track, tracksOf } from '../model/tracks';
import { actionName, eventTone, happening, stepStanding, type Tone } from '../model/words';
import { setQuery } from '../router';
import { Signal, SignalShape } from './signal';

/** The width of a lane, and what all of them may take: many lanes are narrower. */
const LANE = 20;
const LANES = 170;
const LANES_ON_PHONES = 96;
const ROW = 46;
const ROW_ON_PHONES = 68;
/** Longer plans have lower rows, and scroll by themselves, so that the events below stay near. */
const LONG = 30;
const ROW_OF_LONG = 30;
const NONE: Span[] = [];
/** Step 2 comes before step 10. */
const BY_NAME = new Intl.Collator('en', { numeric: true });

/** When a step first did something. */
const begun = (step: StepState) => step.spans[0]?.from ?? Number.POSITIVE_INFINITY;

interface Props {
  /** The state that is shown, and the latest one. */
  state: State;
  latest: State;
  moments: readonly Moment[];
  /** Until when the time axis goes. */
  end: number;
  version: number;
  choose: (version: number) => void;
  chosen: string | undefined;
}

/** The plan as tracks, the time of each step beside it, and the slider over both. */
export function TrackMap({ state, latest, moments, end, version, choose, chosen }: Props) {
  const isPhone = useMedia('(max-width: 700px)');
  const told = [...latest.steps.values()].filter(isTold);
  const isLong = told.length > LONG;
  const row = isPhone ? ROW_ON_PHONES : isLong ? ROW_OF_LONG : ROW;
  const shape = told.map(({ id, needs }) => `${id}<${needs}`).join();
  const { steps, tracks } = useMemo(() => {
    const byName = told.sort((a, b) => BY_NAME.compare(a.id, b.id));
    const back = byName.filter((step) => step.undoes).sort((a, b) => begun(a) - begun(b));
    const steps = [...ordered(byName.filter((step) => !step.undoes)), ...back];
    return { steps, tracks: tracksOf(reduced(steps)) };
  }, [shape]);
  const axis = useMemo(
    () =>
      axisOf(
        moments.map(({ at }) => at),
        end,
      ),
    [moments, end],
  );
  const index = Math.max(
    0,
    moments.findIndex((moment) => moment.version === version),
  );
  const head = version === moments.at(-1)?.version ? 1 : (axis.places[index] ?? 1);
  const toneOf = (id: string): Tone => {
    const found = state.steps.get(id);
    return found ? stepStanding(found).tone : 'idle';
  };
  const lane = Math.min(LANE, (isPhone ? LANES_ON_PHONES : LANES) / tracks.lanes);
  const xOf = (at: number) => 15 + at * lane;
  const width = tracks.lanes * lane + 12;
  const sign = Math.max(10, Math.min(18, lane * 1.1));
  return (
    <div class={isLong ? 'map map-long' : 'map'} style={{ '--lanes': `${width}px`, '--row': `${row}px` }}>
      <div class="map-head">
        <p>
          {steps.length === 1 ? 'One step' : `${steps.length} steps`}
          <small>{duration(end - (moments[0]?.at ?? end))} in all</small>
        </p>
        <Slider {...{ axis, moments, index, choose, head }} />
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
          {tracks.stops.map(({ id, row: at, lane }) => (
            <StopSign key={id} x={xOf(lane)} y={(at + 0.5) * row} tone={toneOf(id)} size={sign} />
          ))}
        </svg>
        <ol>
          {steps.map(({ id, uses, action }) => {
            const step = latest.steps.get(id);
            const spans = step?.spans ?? NONE;
            const isGoingOn = spans.length > 0 && spans.at(-1)?.to === undefined;
            return (
              <StepRow
                key={id}
                id={id}
                uses={actionName(uses, action)}
                {...stepStanding(state.steps.get(id) ?? { status: 'pending' })}
                spans={spans}
                axis={axis}
                end={isGoingOn ? end : 0}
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

/** Lines leave and reach a stop from the side if they change lanes, so that they cross at right angles. */
function pathOf({ from, to, lane }: Track, row: number, xOf: (lane: number) => number): string {
  const [x1, x, x2] = [xOf(from.lane), xOf(lane), xOf(to.lane)];
  const [y1, y2] = [(from.row + 0.5) * row, (to.row + 0.5) * row];
  const bend = Math.min(9, (xOf(1) - xOf(0)) / 2);
  const side = (a: number, b: number) => (a < b ? bend : -bend);
  const start = x === x1 ? '' : `H${x - side(x1, x)}Q${x} ${y1} ${x} ${y1 + bend}`;
  const end = x === x2 ? `V${y2}` : `V${y2 - bend}Q${x} ${y2} ${x + side(x, x2)} ${y2}H${x2}`;
  return `M${x1} ${y1}${start}${end}`;
}

const StopSign = memo(({ x, y, tone, size }: { x: number; y: number; tone: Tone; size: number }) => (
  <g
    class={`signal stop tone-${tone}`}
    transform={`translate(${x - size / 2} ${y - size / 2}) scale(${size / 16})`}
  >
    <circle class="stop-edge" cx="8" cy="8" r="9.5" />
    <SignalShape tone={tone} />
  </g>
));

interface StepRowProps {
  id: string;
  uses: string;
  word: string;
  tone: Tone;
  spans: Span[];
  axis: Axis;
  end: number;
  isChosen: boolean;
}

/** Plans have up to 256 of these, so they are drawn again only when they change. */
const StepRow = memo(({ id, uses, word, tone, spans, axis, end, isChosen }: StepRowProps) => {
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
        <span class={`word-${tone}`}>{word}</span>
        <small>{uses}</small>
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
  person: 'waited for people',
  run: 'ran',
  worker: 'was with its worker',
  retry: 'waited to try again',
};

function Bar({ span, axis, end }: { span: Span; axis: Axis; end: number }) {
  const { kind, from, to = Math.max(end, span.from), attempt } = span;
  const [left, right] = [axis.at(from), axis.at(to)];
  const took = duration(to - from);
  const which = attempt && (attempt > 1 || span.isTakeover) ? `, attempt ${attempt}` : '';
  const words = `${KINDS[kind]} ${took}${which}${span.isTakeover ? ', taken over' : ''}${span.isFailed ? ', and failed' : ''}`;
  const isOpen = span.to === undefined;
  return (
    <span
      class={`bar bar-${kind}${span.isFailed ? ' bar-failed' : ''}${isOpen ? ' bar-open' : ''}`}
      style={{ left: `${left * 100}%`, width: `${Math.max(0, right - left) * 100}%` }}
      title={words}
    >
      {right - left > 0.09 && <span aria-hidden="true">{took}</span>}
      <span class="unseen-text">{words}. </span>
    </span>
  );
}

interface SliderProps {
  axis: Axis;
  moments: readonly Moment[];
  index: number;
  head: number;
  choose: (version: number) => void;
}

const TONES: Tone[] = ['idle', 'held', 'active', 'done', 'person', 'refused', 'failed'];

function Slider({ axis, moments, index, head, choose }: SliderProps) {
  const rail = useRef<HTMLDivElement>(null);
  const pick = (at: number) => {
    const moment = moments[Math.min(moments.length - 1, Math.max(0, at))];
    if (moment) choose(moment.version);
  };
  const point = (event: PointerEvent) => {
    if (event.buttons !== 1 || !rail.current) return;
    const box = rail.current.getBoundingClientRect();
    const place = (event.clientX - box.left) / box.width;
    pick(place > 0.995 ? moments.length - 1 : axis.nearest(Math.max(0, place)));
  };
  const ticks = useMemo(() => {
    const paths = new Map<Tone, string>();
    moments.forEach((moment, at) => {
      const tone = eventTone(moment);
      const x = ((axis.places[at] ?? 0) * 1000).toFixed(1);
      paths.set(
        tone,
        `${paths.get(tone) ?? ''}M${x} ${tone === 'idle' ? 7 : 3}V${tone === 'idle' ? 13 : 17}`,
      );
    });
    return paths;
  }, [moments, axis]);
  const moment = moments[index];
  if (!moment) return null;
  const words = `${moment.stepId ? `${moment.stepId}: ` : ''}${happening(moment)}`;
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
          max={moments.length - 1}
          value={index}
          aria-label="Moment in the history"
          aria-valuetext={`Event ${index + 1} of ${moments.length}. ${words}`}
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
  const [isSo, set] = useState(media.matches);
  useEffect(() => {
    const change = () => set(media.matches);
    media.addEventListener('change', change);
    return () => media.removeEventListener('change', change);
  }, [media]);
  return isSo;
}

/** The sign and the words of a state. */
export function Standing({ tone, word }: { tone: Tone; word: string }) {
  return (
    <span class="state">
      <Signal tone={tone} />
      <span>{word}</span>
    </span>
  );
}

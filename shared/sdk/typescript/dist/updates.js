/** Passes the updates of a streaming tool on to its framework. */
/** The AI SDK must know whether a tool streams before the call is allowed, so only its declaration can show that. */
export function isStreaming(execute) {
    return Object(execute)[Symbol.toStringTag] === 'AsyncGeneratorFunction';
}
/**
 * Starts a call. Awaiting the result gives its output, and iterating gives its updates, of which the last is the output.
 * If the reader stops early, the call still runs to its end and is reported.
 */
export function withUpdates(call) {
    const { readable, writable } = new TransformStream();
    const writer = writable.getWriter();
    // Writing fails only after the reader has stopped.
    const ignore = () => { };
    const output = call(async (update) => {
        if (readable.locked)
            await writer.write(update).catch(ignore);
    });
    async function* updates() {
        const reader = readable.getReader();
        output.finally(() => writer.close()).catch(ignore);
        try {
            let last;
            for (let next = await reader.read(); !next.done; next = await reader.read()) {
                last = next.value;
                yield last;
            }
            const result = await output;
            if (result !== last)
                yield result;
        }
        finally {
            await reader.cancel();
        }
    }
    return Object.assign(output, { [Symbol.asyncIterator]: updates });
}

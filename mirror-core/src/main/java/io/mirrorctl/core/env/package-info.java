/**
 * The outside world of the engine: time, threads and chance come in from here and nowhere else.
 * Besides, the few tools that all layers need: {@link Await}, {@link Background}, {@link Backoff},
 * {@link Invariant}, {@link TextRecordReader}.
 *
 * <p>API: {@link Env}. The rest may change in any release.
 */
package io.mirrorctl.core.env;

/**
 * The environment of the engine, which is its only source of time, threads and randomness. The
 * package also contains the few utilities that all layers need: {@link Await}, {@link
 * BackgroundTasks}, {@link Backoff}, {@link Invariant}, {@link TextRecordReader}.
 */
package io.mirrorctl.core.env;

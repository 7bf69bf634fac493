/**
 * The write-intent bitmap of one slot, which records the chunks in which the members may differ. It
 * is kept in memory as counters, and on every member as bits that are durable before the
 * corresponding data is written.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.core.bitmap;

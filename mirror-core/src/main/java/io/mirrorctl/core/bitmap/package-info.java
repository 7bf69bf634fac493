/**
 * The write-intent bitmap of one slot, which records the chunks in which the members may differ.
 * The bitmap is kept in memory as counters and on every member as bits. A chunk's bit is durable
 * before the chunk's data is written.
 */
package io.mirrorctl.core.bitmap;

/** Chooses the pools of a volume, and admits copies only while those pools have room. */
@NullMarked
package io.mirrorctl.volume.space;

import org.jspecify.annotations.NullMarked;

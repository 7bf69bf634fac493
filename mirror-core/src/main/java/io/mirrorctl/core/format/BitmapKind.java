package io.mirrorctl.core.format;

import io.mirrorctl.core.env.Api;

/**
 * The kind of bitmap in which an array records the chunks that might differ between its members.
 */
@Api
public enum BitmapKind {
  /** One bitmap for each node (bitmap format version 5). */
  CLUSTERED,
  /** A single bitmap (bitmap format version 4). */
  INTERNAL,
  /** No bitmap. After a crash, the whole array is resynced. */
  NONE
}

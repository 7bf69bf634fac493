package io.mirrorctl.core.array;

import io.mirrorctl.core.format.BitmapKind;

/**
 * The bitmap that an array will have at its next assembly.
 *
 * @param slots the number of slots of a clustered bitmap; 1 for other bitmaps, and 0 without a
 *     bitmap
 * @param clusterName the cluster name of a clustered bitmap; otherwise empty
 * @param chunkBytes the size that one bit covers, a power of two; 0 to choose a size that fits
 */
public record NextBitmap(BitmapKind kind, int slots, String clusterName, long chunkBytes) {
  public static final NextBitmap NONE = new NextBitmap(BitmapKind.NONE, 0, "", 0);
}

package io.mirrorctl.core.bitmap;

import io.mirrorctl.core.block.Batch;

/**
 * An asynchronous write that must wait until its chunks are durably marked in the write-intent
 * bitmap. The bitmap already counts the write as in flight. The waiter is notified of the outcome
 * exactly once. The methods of this interface must not block.
 */
public interface WriteAwaitingBitmap {
  /**
   * Called when the bits are durable, so that the data may be written to the members.
   *
   * @param batch a batch that will be submitted soon
   */
  void onMarked(Batch batch);

  /**
   * Called when the bitmap bits for the write could not be made durable. The bitmap counts the
   * write as in flight until {@code endWrite} is called.
   */
  void onMarkFailed();
}

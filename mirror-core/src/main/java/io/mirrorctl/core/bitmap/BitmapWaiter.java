package io.mirrorctl.core.bitmap;

import io.mirrorctl.core.block.Batch;

/**
 * An asynchronous write that has been counted in the bitmap and is waiting for the bits of its
 * chunks to become durable. The waiter is notified of the outcome exactly once. Neither method may
 * block.
 */
public interface BitmapWaiter {
  /**
   * Called when the bits are durable, so that the data may be written to the members.
   *
   * @param batch a batch that will be submitted soon
   */
  void marked(Batch batch);

  /**
   * Called when the bits could not be made durable. The write stays counted until {@code endWrite}
   * is called.
   */
  void unmarked();
}

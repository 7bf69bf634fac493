package io.mirrorctl.scsi;

import io.mirrorctl.core.block.Batch;

/** Begins a command together with others, without a thread that waits for it. */
@FunctionalInterface
interface Starter {
  /**
   * Adds it to the batch; {@link ScsiTask#ended} is called when it has ended.
   *
   * @return false, and nothing has happened, if that cannot be: its {@link Handler} does it then
   */
  boolean start(ScsiTask task, Batch batch);
}

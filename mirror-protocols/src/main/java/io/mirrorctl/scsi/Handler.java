package io.mirrorctl.scsi;

import java.io.IOException;

/**
 * Carries a command out. Its CDB has been held against the {@link Opcode}, and its blocks, if it
 * has some, lie inside the unit.
 */
@FunctionalInterface
interface Handler {

  /**
   * Runs on a thread that may wait.
   *
   * @throws IOException what the device said; the initiator gets the sense that goes with it
   */
  ScsiResult run(ScsiTask task) throws Refusal, IOException;
}

package io.mirrorctl.core.array.internal.management;

import io.mirrorctl.core.array.SearchTime;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.block.BlockDevice;
import java.io.IOException;

/** The disk management commands that {@link AutomaticReAdd} issues. */
public interface ReAddCommands {
  /** Re-adds a faulty member that is still attached. */
  void reAdd(String disk, ReAddPreconditionCheck precondition) throws IOException;

  /** Re-adds a former member that has been opened again. */
  void reAdd(BlockDevice device, SearchTime retryPolicy, ReAddPreconditionCheck precondition)
      throws IOException;

  /** Turns a faulty member that is still attached into a spare. */
  void makeSpare(String disk, ReAddPreconditionCheck precondition) throws IOException;

  /** Adds a former member or spare that has been opened again as a spare. */
  void makeSpare(BlockDevice device, ReAddPreconditionCheck precondition) throws IOException;

  /** Removes an unused member from the set and closes it. */
  void detach(MirrorLeg leg) throws IOException;
}

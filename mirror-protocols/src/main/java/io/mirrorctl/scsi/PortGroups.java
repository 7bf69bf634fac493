package io.mirrorctl.scsi;

import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.PortGroup;
import io.mirrorctl.scsi.state.LunRecord;
import java.util.List;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/**
 * The heads through which a unit is accessed, represented as target port groups (SCSI: asymmetric
 * logical unit access). A command belongs to the group of the port through which it arrived.
 *
 * <p>Threading: thread-safe; no method blocks.
 */
public interface PortGroups {

  /** The implementation for a single head, which does not report port groups to initiators. */
  PortGroups ONE_HEAD =
      new PortGroups() {
        private static final List<PortGroup> ONLY =
            List.of(new PortGroup(1, AccessState.OPTIMIZED, true, List.of(1)));

        @Override
        public List<PortGroup> by(LunRecord record) {
          return ONLY;
        }

        @Override
        public boolean isMaster(LunRecord record) {
          return true;
        }

        @Override
        public Optional<LunRecord> master(LunRecord record, int group) {
          return Optional.of(record);
        }
      };

  /**
   * Returns all groups that result from a record, in ascending tag order. The result is the same on
   * all heads, except that each head may learn at a different time which heads are unreachable.
   * This method is called for each command, so it returns the same list as long as nothing has
   * changed.
   *
   * <p>An unreachable head keeps its group; a new head may add a group.
   */
  List<PortGroup> by(LunRecord record);

  /**
   * Returns whether this head is the master according to a record. The master continues operations
   * that outlive the command that requested them (SANITIZE).
   */
  boolean isMaster(LunRecord record);

  /**
   * Returns the path to the master if the other heads forward to it the commands that need the
   * medium, or null if each head accesses the medium itself. Always returns the same object.
   */
  default @Nullable MasterPath proxy() {
    return null;
  }

  /**
   * Returns the path to another head that accesses the medium as this head does, or null if there
   * is none. That head can execute commands for which this head would have to wait; see {@link
   * io.mirrorctl.core.block.SharedRanges}. Always returns the same object.
   */
  default @Nullable MasterPath neighbour() {
    return null;
  }

  /**
   * Returns the record that results when an initiator asks for the head of a group to become the
   * master (SET TARGET PORT GROUPS). {@link #by} must reflect the change afterwards. The preferred
   * head does not change, because it is the operator's choice and Linux sends the command whenever
   * it switches paths. This method is called while no command is executing in the unit on any head,
   * and the new record takes effect on all heads simultaneously.
   *
   * @param group a group returned by {@link #by}
   * @return the same record if that head is already the master; empty if it cannot become the
   *     master now
   */
  Optional<LunRecord> master(LunRecord record, int group);
}

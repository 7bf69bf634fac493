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
   * Returns the port groups that a LUN record defines, in ascending tag order. The result is the
   * same on all heads, except that each head may learn at a different time which heads are
   * unreachable. This method is called for each command, so it returns the same list as long as
   * nothing has changed.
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
   * Returns the path over which commands that need the medium are forwarded to the master. Returns
   * null if each head accesses the medium itself. Always returns the same object.
   */
  default @Nullable LunMasterCommandForwarder proxy() {
    return null;
  }

  /**
   * Returns the path to another head that also accesses the medium directly, or null if there is
   * none. This head can forward a command there instead of waiting for a range that the other head
   * owns; see {@link io.mirrorctl.core.block.SharedRanges}. Always returns the same object.
   */
  default @Nullable LunMasterCommandForwarder neighbour() {
    return null;
  }

  /**
   * Returns the LUN record in which the head of the given group is the master, as an initiator
   * requests with SET TARGET PORT GROUPS. {@link #by} must reflect the change afterwards. The
   * preferred head does not change, because the operator chooses that head, whereas Linux sends the
   * command at every path switch. This method is called while no command is executing in the unit
   * on any head, and the new record takes effect on all heads simultaneously.
   *
   * @param group a group returned by {@link #by}
   * @return the same record if that head is already the master; empty if it cannot become the
   *     master now
   */
  Optional<LunRecord> master(LunRecord record, int group);
}

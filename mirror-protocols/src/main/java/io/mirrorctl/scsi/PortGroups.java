package io.mirrorctl.scsi;

import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.PortGroup;
import io.mirrorctl.scsi.state.LunRecord;
import java.util.List;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/**
 * The target port groups of a unit (SCSI: asymmetric logical unit access). Each group represents a
 * head, which is a node that serves the unit. A command belongs to the group of the port that
 * received the command.
 *
 * <p>Threading: thread-safe; no method blocks.
 */
public interface PortGroups {

  /**
   * The implementation for a unit that only one head serves. This implementation does not report
   * port groups to initiators.
   */
  PortGroups SINGLE_HEAD =
      new PortGroups() {
        private static final List<PortGroup> ONLY =
            List.of(new PortGroup(1, AccessState.OPTIMIZED, true, List.of(1)));

        @Override
        public List<PortGroup> groupsFor(LunRecord record) {
          return ONLY;
        }

        @Override
        public boolean isMaster(LunRecord record) {
          return true;
        }

        @Override
        public Optional<LunRecord> withMaster(LunRecord record, int group) {
          return Optional.of(record);
        }
      };

  /**
   * Returns the port groups that a LUN record defines, in ascending tag order. All heads (the nodes
   * that serve the unit) normally return the same groups. The results can differ when one head
   * detects an unreachable peer before the others do. This method is called for each command, so it
   * returns the same list object until the groups change.
   *
   * <p>An unreachable head keeps its port group. The list can grow when a new head joins.
   */
  List<PortGroup> groupsFor(LunRecord record);

  /**
   * Returns whether the given LUN record names this head as the master. The master runs background
   * operations (SANITIZE) that continue after the requesting command has ended.
   */
  boolean isMaster(LunRecord record);

  /**
   * Returns the forwarder that sends medium access commands to the master head. Returns null if
   * each head accesses the medium directly. Always returns the same object.
   */
  default @Nullable LunMasterCommandForwarder masterForwarder() {
    return null;
  }

  /**
   * Returns the forwarder to another head that also accesses the medium directly, or null if there
   * is no such head. If the other head owns a block range, this head can forward a command to it
   * instead of waiting for the range lock; see {@link io.mirrorctl.core.block.SharedRanges}. Always
   * returns the same object.
   */
  default @Nullable LunMasterCommandForwarder peerForwarder() {
    return null;
  }

  /**
   * Returns a LUN record that makes the head (node) of the given port group the master. An
   * initiator requests a new master with SET TARGET PORT GROUPS. For the returned record, {@link
   * #groupsFor} must show the new master. The operator's choice of preferred head is left
   * unchanged. Otherwise Linux, which sends SET TARGET PORT GROUPS at every path switch, would keep
   * overriding that choice. This method is called only when no head is executing a command on the
   * unit. The new record takes effect on all heads simultaneously.
   *
   * @param group a group returned by {@link #groupsFor}
   * @return the same record if the group's head is already the master, or empty if that head cannot
   *     become the master now
   */
  Optional<LunRecord> withMaster(LunRecord record, int group);
}

package io.mirrorctl.scsi;

import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.PortGroup;
import io.mirrorctl.scsi.state.LunRecord;
import java.util.List;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/**
 * The heads by which a unit is reached, as groups of ports (SCSI: asymmetric logical unit access).
 * A command belongs to the group that has the port by which it came.
 *
 * <p>Threading: safe from any thread; nothing here waits.
 */
public interface PortGroups {

  /** One head: initiators hear nothing of groups. */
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
   * All groups, by rising tags, as a record makes them: the same on all heads, except that each may
   * learn at a different time which heads are away. Called for each command, so it returns the same
   * list as long as nothing has changed.
   *
   * <p>A head that is away keeps its group; one that is new may bring another.
   */
  List<PortGroup> by(LunRecord record);

  /**
   * Whether this head is the master by a record: it goes on with what outlives the command that
   * asked for it (SANITIZE).
   */
  boolean isMaster(LunRecord record);

  /**
   * The way to the master, if the other heads have it carry out what needs the medium; null if each
   * uses the medium itself. The same one always.
   */
  default @Nullable MasterPath proxy() {
    return null;
  }

  /**
   * The way to another head that uses the medium as this one does: it can carry out what this one
   * would have to wait for, see {@link io.mirrorctl.core.block.SharedRanges}. Null if there is
   * none. The same one always.
   */
  default @Nullable MasterPath neighbour() {
    return null;
  }

  /**
   * What a record becomes when an initiator wants the head of a group to be the master (SET TARGET
   * PORT GROUPS), as {@link #by} has to show it afterwards. Which head is preferred stays: that is
   * the operator's choice, and Linux sends the command whenever it changes the path. Called while
   * no command is inside the unit, on any head; the record counts for all of them at once.
   *
   * @param group one of {@link #by}
   * @return the same record if it is so already; empty if that head cannot be the master now
   */
  Optional<LunRecord> master(LunRecord record, int group);
}

package io.mirrorctl.node.targets;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.ha.ScsiCommandForwarder;
import io.mirrorctl.scsi.LogicalUnit;
import io.mirrorctl.scsi.LogicalUnitProperties;
import io.mirrorctl.scsi.ScsiTarget;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;

/**
 * A LUN that a simulated head serves together with other heads. The production classes decide which
 * head is the master, what the other heads do, and what is reported to initiators.
 */
public final class SimulatedUnit {
  /** The block size in bytes. */
  public static final int BLOCK = 4096;

  private static final String TARGET = "iqn.2026-01.org.example:disks";

  private final UUID array;
  private final int group;
  private final long incarnation;
  private final ClusterTargetStore store;
  private final ScsiTarget target;
  private final ScsiCommandForwarder link;
  private final LunMasterElection election;
  private final Map<UUID, LogicalUnitFactory.Unit> units;
  private final IscsiHeadRegistry registry;

  /**
   * Creates the unit.
   *
   * @param group the tag of this head's port group
   */
  public SimulatedUnit(
      IscsiTargetMultipathMode mode,
      UUID array,
      int group,
      Lockspace.Node node,
      LunRecordAccessor state,
      BlockDevice disk)
      throws IOException {
    Env env = node.env();
    this.array = array;
    this.group = group;
    this.incarnation = node.standing().incarnation();
    this.store = new ClusterTargetStore(node);
    this.target = new ScsiTarget(TARGET, incarnation);
    this.link = new ScsiCommandForwarder(_ -> Optional.of(target), node.standing(), env);
    this.registry = new IscsiHeadRegistry(group, store);
    this.election = new LunMasterElection(group, registry::heads, env);
    var groups = new IscsiHeadPortGroups(array, mode, group, registry::heads, link);
    var properties = new LogicalUnitProperties(array, "data", BLOCK, BLOCK, true, false, false);
    var logical = new LogicalUnit(disk, properties, state, groups, env);
    this.units =
        Map.of(
            array,
            new LogicalUnitFactory.Unit(logical, state, groups, disk, Optional::empty, () -> {}));
    target.map(0, logical);
    store.watch(() -> env.ioWhenPossible(this::refreshHeads));
    refreshHeads();
  }

  /** Returns whether only the master writes to the array. */
  public static boolean hasOneWriter(IscsiTargetMultipathMode mode) {
    return !mode.needsWriteOrdering();
  }

  /**
   * Returns the number of heads through which hosts can write, regardless of which head is the
   * master.
   */
  public static int writers(IscsiTargetMultipathMode mode, int heads) {
    int maxWriters =
        mode == IscsiTargetMultipathMode.PROXY
            ? 2
            : heads; // The interlink connects only two heads.
    return mode.nonMasterState().isActive() ? Math.min(maxWriters, heads) : 1;
  }

  public ScsiTarget target() {
    return target;
  }

  /** Returns the proxy through which the master executes commands, if the mode requires that. */
  public ScsiCommandForwarder link() {
    return link;
  }

  /**
   * Returns everything that this head knows about the other heads, which determines what it reports
   * about them. This includes which heads are up, and whether the link between two of them is up,
   * which a third head cannot know.
   */
  public Object view() {
    IscsiHeadsSnapshot now = registry.heads();
    return List.of(now, link.isReachable() || !now.isLinked(group));
  }

  /** Performs the check that {@link MultiHeadTargetService} runs periodically. */
  public void refresh() throws IOException {
    var entry =
        new IscsiHeadRegistration(
            group,
            "n" + group,
            incarnation,
            List.of(),
            Optional.of("n%d:3261".formatted(group)),
            List.of(array.toString()),
            Map.of());
    registry.publish(entry);
    election.checkMasters(units);
  }

  private void refreshHeads() {
    try {
      registry.updateOthers(store.heads());
    } catch (IOException e) {
      // The state is published again when the servers are back, unless this node is out of the
      // cluster.
    }
  }
}

package io.mirrorctl.ha;

import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import java.io.IOException;
import java.util.Map;
import java.util.UUID;

/** A head with real clocks, threads and ZooKeeper servers. */
public final class RealHead implements AutoCloseable {
  private final RealMember member;
  private final IscsiHeadGroupMembership gates;

  public RealHead(EmbeddedZooKeeper server, int number) throws IOException {
    member = new RealMember(server, "/heads", number);
    gates = IscsiHeadGroupMembership.join(member.node(), member.membership(), Map.of());
  }

  /**
   * Starts serving an array as a LUN together with the other heads, and creates the LUN if it does
   * not exist.
   */
  public LunRecordAccessor open(UUID array) throws IOException {
    var _ = new ClusterLunRecordStore(gates, array).restore(LunRecord.initial(1));
    return ClusterLunAdmissionGate.open(gates, array, 1);
  }

  /** Returns the incarnation number; see {@link io.mirrorctl.scsi.state.NexusSession#head}. */
  public long incarnation() {
    return gates.incarnation();
  }

  /** Simulates the death of the process. */
  public void die() {
    member.die();
  }

  @Override
  public void close() {
    member.close();
  }
}

package io.mirrorctl.cluster;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoLease;
import io.mirrorctl.core.block.SectorRange;
import java.util.Map;
import java.util.UUID;

/**
 * The node's I/O lease for the members of one array. This class also records the writes that
 * completed after the lease had expired.
 */
final class ArrayIoLease implements IoLease {
  private final IoLeaseGate gate;
  private final LateWriteRegistry lateWrites;
  private volatile UUID array;
  private volatile Map<String, SectorRange> ownershipRanges = Map.of();

  ArrayIoLease(IoLeaseGate gate, LateWriteRegistry lateWrites) {
    this.gate = gate;
    this.lateWrites = lateWrites;
  }

  /**
   * Sets the identity of the array. This method must be called before anything is written to the
   * members.
   *
   * @param claims the location of the ownership records on each disk. A write to an ownership
   *     record is harmless even if it completes after the lease has expired, because readers do not
   *     assume that these records are fully reliable
   */
  void setArray(UUID uuid, Map<String, SectorRange> claims) {
    array = uuid;
    ownershipRanges = Map.copyOf(claims);
  }

  /**
   * Returns a lease for callers that only read. The node never waits for these reads to complete,
   * because they change nothing on the disks.
   */
  IoLease readOnly() {
    return new IoLease() {
      @Override
      public void await() throws DeviceException {
        gate.await();
      }

      @Override
      public boolean isValid() {
        return gate.isValid();
      }

      @Override
      public void reportLateWrite(String device, SectorRange range) {
        throw new IllegalStateException("a write to " + device + " under a read-only lease");
      }
    };
  }

  @Override
  public void await() throws DeviceException {
    gate.await();
  }

  @Override
  public void admit() throws DeviceException {
    gate.admit();
  }

  @Override
  public boolean tryAdmit() {
    return gate.tryAdmit();
  }

  @Override
  public boolean isValid() {
    return gate.isValid();
  }

  @Override
  public void onCompleted() {
    gate.onCompleted();
  }

  @Override
  public void onAbandoned(int requests) {
    gate.onAbandoned(requests);
  }

  @Override
  public void onAbandonedCompleted() {
    gate.onAbandonedCompleted();
  }

  @Override
  public void reportLateWrite(String device, SectorRange range) {
    SectorRange claims = ownershipRanges.get(device);
    if (claims != null && claims.contains(range)) {
      return;
    }
    gate.reportLateWrite(device, range);
    UUID known = array;
    if (known != null) {
      lateWrites.add(known, device, range);
    }
  }
}

package io.mirrorctl.volume.state;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.MemberFileName;
import java.util.UUID;

/** The components that all steps of the volume logic use. */
public record VolumeContext(VolumeRecords records, PoolInventory pools, VolumeHost host, Env env) {
  /** Returns the number of bitmap slots of a new volume. */
  public int slots() {
    return host.cluster().isPresent() ? VolumeLimits.MAX_NODES : 1;
  }

  /** Returns a volume's array, which must be running on this node. */
  public RunningVolume running(VolumeRecord record) throws ArrayException {
    return host.running(record.uuid())
        .orElseThrow(() ->
            ArrayException.failed(
                "%s is not running on this node; mirrorctl status shows why"
                    .formatted(record.name())));
  }

  /**
   * Returns whether this node is a volume's <em>maintainer</em>, which performs the automatic steps
   * that need the running array. That is the oldest incarnation among those that run it. The
   * ownership in the record keeps two nodes apart while the role moves.
   */
  public boolean isMaintainer(UUID array) {
    long self = host.incarnation();
    return host.mayAct()
        && host.running(array)
            .filter(running ->
                running.incarnations().stream()
                    .allMatch(other -> other >= self || host.hasDeparted(other)))
            .isPresent();
  }

  /** Returns whether a volume is running on this node, and is demoted. */
  public boolean isDemoted(UUID array) {
    return host.running(array).filter(one -> one.array().incomplete().isDemoted()).isPresent();
  }

  /** Returns a new name for a file of a volume. */
  public VolumeFile newFile(String volume, UUID array, UUID pool) {
    return VolumeFile.of(pool, MemberFileName.random(volume, array, env.random()));
  }
}

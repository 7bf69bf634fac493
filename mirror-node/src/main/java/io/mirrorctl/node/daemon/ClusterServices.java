package io.mirrorctl.node.daemon;

import io.mirrorctl.dlm.cluster.ClusterNode;
import io.mirrorctl.node.cluster.ClusterSeat;
import java.util.List;

/**
 * What uses the cluster, each listed after what it needs.
 *
 * <p>Threading: as {@link ClusterSeat.Tenant} says.
 */
record ClusterServices(List<ClusterSeat.Tenant> all) implements ClusterSeat.Tenant {
  @Override
  public void halted(String reason) {
    all.reversed().forEach(tenant -> tenant.halted(reason));
  }

  @Override
  public void rejoined(ClusterNode node) {
    all.forEach(tenant -> tenant.rejoined(node));
  }
}

package io.mirrorctl.kubernetes.csi;

import io.mirrorctl.cli.host.KubernetesSettings;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.kubernetes.proto.Topology;
import io.mirrorctl.node.daemon.control.NodeClient;

/**
 * The driver of one host.
 *
 * @param cluster the name of the mirrorctl cluster
 * @param host the host's name in that cluster, which is also its node ID in CSI
 * @param node the host's mirrorctl node
 */
public record Driver(String cluster, String host, NodeClient node, Env env) {
  /** The name by which Kubernetes objects refer to the driver. */
  public static final String NAME = KubernetesSettings.DRIVER;

  /** The only topology key. It names the cluster, so a pod can move to any of its hosts. */
  public static final String TOPOLOGY_KEY = NAME + "/cluster";

  /** The parameter of CreateVolume that holds the claim's name, as the standard sidecar sets it. */
  public static final String CLAIM_NAME = "csi.storage.k8s.io/pvc/name";

  /** The parameter of CreateVolume that holds the claim's namespace. */
  public static final String CLAIM_NAMESPACE = "csi.storage.k8s.io/pvc/namespace";

  /** The parameter of CreateVolume that names a host that should get a copy if it has room. */
  public static final String PREFERRED_HOST = NAME + "/preferred-host";

  /** Returns the topology of this host, and of every volume. */
  public Topology topology() {
    return Topology.newBuilder().putSegments(TOPOLOGY_KEY, cluster).build();
  }
}

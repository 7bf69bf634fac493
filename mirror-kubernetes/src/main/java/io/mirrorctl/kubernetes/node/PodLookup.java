package io.mirrorctl.kubernetes.node;

import io.mirrorctl.kubernetes.csi.VolumeId;
import java.io.IOException;
import java.util.List;
import java.util.Set;

/** What the Node service asks Kubernetes. Each method fails if the API server does not answer. */
public interface PodLookup {
  /** Returns the UIDs of the pods that are bound to this host now. */
  Set<String> localPods() throws IOException;

  /**
   * Returns whether a host holds a volume although it has no pod that should keep it.
   *
   * @param overdue whether a working kubelet has had enough time to release the volume
   */
  boolean hasAbandoned(String host, VolumeId volume, boolean overdue) throws IOException;

  /** Returns those of the given kernel host names whose nodes an operator has declared dead. */
  List<String> outOfService(List<String> hosts) throws IOException;
}

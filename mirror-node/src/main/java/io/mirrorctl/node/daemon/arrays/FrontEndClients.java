package io.mirrorctl.node.daemon.arrays;

import io.mirrorctl.cluster.ArrayClients;
import java.util.List;

/** The clients that use an array through any of this node's front ends. */
record FrontEndClients(RunningArray array, List<ProtocolFrontEnd> frontEnds)
    implements ArrayClients {

  /** A request in flight also counts, because a Java program uses no front end. */
  @Override
  public int count() {
    int connected = frontEnds.stream().mapToInt(frontEnd -> frontEnd.clientCount(array)).sum();
    return connected == 0 && array.clientDevice().inFlight().oldest().isPresent() ? 1 : connected;
  }

  @Override
  public boolean canUse(int node) {
    return frontEnds.stream().allMatch(frontEnd -> frontEnd.clientsCanUse(array, node));
  }
}

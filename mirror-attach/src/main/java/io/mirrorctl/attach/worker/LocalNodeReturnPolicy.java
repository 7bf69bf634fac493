package io.mirrorctl.attach.worker;

import com.google.common.collect.Comparators;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.MovedHosts;
import java.io.IOException;
import java.net.InetAddress;
import java.net.NetworkInterface;
import java.time.Duration;
import java.util.List;
import java.util.OptionalInt;
import java.util.OptionalLong;

/**
 * Decides to which node an attachment returns after a failover, and how long that node must have
 * been healthy. Every failure of the node in use pauses I/O, so a node that keeps failing soon
 * after a return must stay healthy for longer each time.
 *
 * <p>Threading: any thread.
 */
final class LocalNodeReturnPolicy {
  private static final Backoff PROBATION =
      new Backoff(Duration.ofSeconds(30), Duration.ofMinutes(16));

  /** The time for which the attachment must stay on the local node for a return to succeed. */
  private static final long STABLE_MILLIS = 120_000;

  private Duration probation = Duration.ZERO;
  private OptionalLong returnedMillis = OptionalLong.empty();

  /** How close a node is to this process, in ascending order. */
  private enum Proximity {
    REMOTE,
    LOCAL_ADDRESS,
    LOCAL_SOCKET
  }

  /**
   * Returns the index of the node that is preferable to the current one, if there is such a node.
   * This method may wait for a name server.
   */
  static OptionalInt closerNode(List<NbdUri> nodes, int current) {
    Proximity best = proximity(nodes.get(current));
    OptionalInt found = OptionalInt.empty();
    for (int node = 0; node < nodes.size() && best != Proximity.LOCAL_SOCKET; node++) {
      Proximity proximity = proximity(nodes.get(node));
      if (proximity.compareTo(best) > 0) {
        best = proximity;
        found = OptionalInt.of(node);
      }
    }
    return found;
  }

  private static Proximity proximity(NbdUri node) {
    if (node.localSocket().isPresent() || !(node.address() instanceof Endpoint.Tcp tcp)) {
      return Proximity.LOCAL_SOCKET;
    }
    try {
      InetAddress address = MovedHosts.resolve(tcp.host())[0];
      return address.isLoopbackAddress() || NetworkInterface.getByInetAddress(address) != null
          ? Proximity.LOCAL_ADDRESS
          : Proximity.REMOTE;
    } catch (IOException e) {
      return Proximity.REMOTE;
    }
  }

  /** Records that the attachment is about to return to the local node. */
  synchronized void onReturn(long nowMillis) {
    returnedMillis = OptionalLong.of(nowMillis);
  }

  /**
   * Records that the attachment has connected to a remote node, and returns how long the local node
   * must be healthy before the attachment returns.
   */
  synchronized Duration onConnectedRemotely(long nowMillis) {
    if (returnedMillis.isPresent()) {
      boolean stable = nowMillis - returnedMillis.getAsLong() >= STABLE_MILLIS;
      probation = stable ? Duration.ZERO : PROBATION.after(probation);
      returnedMillis = OptionalLong.empty();
    }
    return Comparators.max(PROBATION.first(), probation);
  }
}

package io.mirrorctl.net;

import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.channels.SocketChannel;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.util.List;

/**
 * A utility that reads the kernel's retransmission count for the unacknowledged data of a TCP
 * connection. TCP keepalive does not probe the peer while sent data is unacknowledged. By default,
 * the kernel keeps retransmitting unacknowledged data for about 15 minutes.
 *
 * <p>If this host has no route to the peer, the kernel cannot send the data in the first place. It
 * then sends window probes on the same schedule, so unanswered probes count as retransmissions. A
 * peer that is merely slow to read answers each probe, which resets the count.
 */
public final class TcpRetransmissionCounter {
  private static final List<Path> TABLES =
      List.of(Path.of("/proc/self/net/tcp6"), Path.of("/proc/self/net/tcp"));

  // Columns of these tables; see proc_net_tcp in the kernel documentation.
  private static final int LOCAL_COLUMN = 1;
  private static final int REMOTE_COLUMN = 2;
  private static final int TIMER_COLUMN = 5;
  private static final int RETRANSMITS_COLUMN = 6;
  private static final int PROBES_COLUMN = 8;

  /** The start of the timer column while the kernel holds data that it cannot send. */
  private static final String WINDOW_PROBE_TIMER = "04:";

  private TcpRetransmissionCounter() {}

  /**
   * Returns the number of retransmissions on a connection since the peer last responded. Returns 0
   * if the number cannot be determined.
   */
  public static int of(SocketChannel socket) {
    try {
      return socket.getLocalAddress() instanceof InetSocketAddress local
              && socket.getRemoteAddress() instanceof InetSocketAddress remote
          ? of(local, remote)
          : 0;
    } catch (IOException e) {
      return 0; // The socket was closed concurrently.
    }
  }

  private static int of(InetSocketAddress local, InetSocketAddress remote) {
    String localEnd = formatAddress(local);
    String remoteEnd = formatAddress(remote);
    for (Path table : TABLES) {
      try {
        for (String line : Files.readAllLines(table)) {
          String[] columns = line.strip().split(" +", -1);
          if (columns.length > PROBES_COLUMN
              && columns[LOCAL_COLUMN].endsWith(localEnd)
              && columns[REMOTE_COLUMN].endsWith(remoteEnd)) {
            return columns[TIMER_COLUMN].startsWith(WINDOW_PROBE_TIMER)
                ? Integer.parseInt(columns[PROBES_COLUMN])
                : Integer.parseInt(columns[RETRANSMITS_COLUMN], 16);
          }
        }
      } catch (NoSuchFileException e) {
        // The kernel has no IPv6 support.
      } catch (IOException | NumberFormatException e) {
        return 0;
      }
    }
    return 0;
  }

  /**
   * Formats an address as it appears in the kernel's TCP tables, {@code /proc/self/net/tcp} and
   * {@code tcp6}. In the IPv6 table, an IPv4 address appears with an additional prefix, which this
   * method does not add.
   */
  private static String formatAddress(InetSocketAddress address) {
    ByteBuffer bytes = ByteBuffer.wrap(address.getAddress().getAddress());
    var text = new StringBuilder();
    while (bytes.hasRemaining()) {
      text.append("%08X".formatted(bytes.order(ByteOrder.nativeOrder()).getInt()));
    }
    return "%s:%04X".formatted(text, address.getPort());
  }
}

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
 * How often the kernel has sent the same bytes again without an answer. Keepalive does not ask a
 * peer that owes an answer already, and by itself the kernel goes on for a quarter of an hour.
 */
public final class Retransmissions {
  private static final List<Path> TABLES =
      List.of(Path.of("/proc/self/net/tcp6"), Path.of("/proc/self/net/tcp"));

  // columns of these tables: proc_net_tcp in the kernel's documentation
  private static final int LOCAL = 1;
  private static final int REMOTE = 2;
  private static final int COUNT = 6;

  private Retransmissions() {}

  /** Those of one connection since its peer was last heard of; 0 if that is not known. */
  public static int of(SocketChannel socket) {
    try {
      return socket.getLocalAddress() instanceof InetSocketAddress local
              && socket.getRemoteAddress() instanceof InetSocketAddress remote
          ? of(local, remote)
          : 0;
    } catch (IOException e) {
      return 0; // closed meanwhile
    }
  }

  private static int of(InetSocketAddress local, InetSocketAddress remote) {
    String localEnd = end(local);
    String remoteEnd = end(remote);
    for (Path table : TABLES) {
      try {
        for (String line : Files.readAllLines(table)) {
          String[] columns = line.strip().split(" +", -1);
          if (columns.length > COUNT
              && columns[LOCAL].endsWith(localEnd)
              && columns[REMOTE].endsWith(remoteEnd)) {
            return Integer.parseInt(columns[COUNT], 16);
          }
        }
      } catch (NoSuchFileException e) {
        // a kernel without IPv6
      } catch (IOException | NumberFormatException e) {
        return 0;
      }
    }
    return 0;
  }

  /** As in the tables; those of IPv6 have something before an address of IPv4. */
  private static String end(InetSocketAddress address) {
    ByteBuffer bytes = ByteBuffer.wrap(address.getAddress().getAddress());
    var text = new StringBuilder();
    while (bytes.hasRemaining()) {
      text.append("%08X".formatted(bytes.order(ByteOrder.nativeOrder()).getInt()));
    }
    return "%s:%04X".formatted(text, address.getPort());
  }
}

package io.mirrorctl.net;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.stream.Collectors.joining;

import com.google.common.base.Splitter;
import com.google.common.net.InetAddresses;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import java.io.IOException;
import java.net.InetAddress;
import java.nio.file.AccessDeniedException;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;

/**
 * The table that maps the earlier addresses of a cluster's hosts to their current ones.
 *
 * <p>A cluster has recorded URLs with a host's address in many places, where they also serve as the
 * names of disks, and a running attachment cannot change its URLs. The URLs therefore stay when a
 * host moves, and NBD clients look up the address in this table for each connection. As in {@code
 * /etc/hosts}, invalid lines are ignored.
 */
public final class MovedHosts {
  /** The file that holds the table of a host. */
  public static final String HOST_FILE = "/etc/mirrorctl/moved-hosts.conf";

  /** The copy of the table for users who may not enter the directory of {@link #HOST_FILE}. */
  public static final String PUBLIC_FILE = "/etc/mirrorctl-moved-hosts.conf";

  /** The system property that names another file. */
  public static final String PROPERTY = "mirrorctl.moved-hosts";

  private MovedHosts() {}

  /**
   * Returns the addresses at which the host of a URL is reached now. For a name, this method may
   * wait for a name server.
   */
  public static InetAddress[] resolve(String host) throws IOException {
    InetAddress[] addresses = InetAddress.getAllByName(host);
    if (InetAddresses.isInetAddress(host)) {
      for (String line : read().lines().toList()) {
        List<String> pair = Splitter.on('=').trimResults().splitToList(line.replaceAll("#.*", ""));
        if (pair.size() == 2
            && pair.stream().allMatch(InetAddresses::isInetAddress)
            && InetAddresses.forString(pair.getFirst()).equals(addresses[0])) {
          return new InetAddress[] {InetAddresses.forString(pair.getLast())};
        }
      }
    }
    return addresses;
  }

  private static String read() throws IOException {
    Path table = Path.of(HOST_FILE);
    boolean denied = !Files.isReadable(table) && !Files.notExists(table);
    Path file = Path.of(System.getProperty(PROPERTY, denied ? PUBLIC_FILE : HOST_FILE));
    try {
      return Files.exists(file)
          ? new String(SizeLimitedFileIo.read(file), UTF_8).replace("\uFEFF", "")
          : "";
    } catch (NoSuchFileException | AccessDeniedException e) {
      return "";
    }
  }

  /** Returns the contents of a file with the given current addresses, keyed by earlier address. */
  public static String format(Map<String, String> moves) {
    return moves.entrySet().stream()
        .map(move -> move.getKey() + "=" + move.getValue() + "\n")
        .collect(joining());
  }
}

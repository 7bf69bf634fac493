package io.mirrorctl.net;

import java.io.IOException;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.ServerSocketChannel;
import java.nio.channels.SocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermission;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.Set;

/** A Unix socket to which only this process's user and root can connect, whatever the umask is. */
public final class PrivateSocket {
  private PrivateSocket() {}

  /** Binds a blocking channel to a new socket file. */
  public static void bind(ServerSocketChannel channel, Path path, int backlog) throws IOException {
    channel.bind(UnixDomainSocketAddress.of(path), backlog);
    Set<PosixFilePermission> initial = Files.getPosixFilePermissions(path);
    Files.setPosixFilePermissions(path, PosixFilePermissions.fromString("rw-------"));
    if (initial.contains(PosixFilePermission.GROUP_WRITE)
        || initial.contains(PosixFilePermission.OTHERS_WRITE)) {
      // Java cannot set the mode before it listens, so another user may have connected.
      channel.configureBlocking(false);
      for (SocketChannel early = channel.accept(); early != null; early = channel.accept()) {
        early.close();
      }
      channel.configureBlocking(true);
    }
  }
}

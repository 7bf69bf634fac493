package io.mirrorctl.net;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.LinkOption;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFileAttributes;
import java.nio.file.attribute.PosixFilePermissions;

/**
 * A directory that only this process's user and root can enter. It protects a Unix socket from the
 * moment of its creation, whatever the umask is.
 */
public final class PrivateDirectory {
  private PrivateDirectory() {}

  /**
   * Creates the directory and its parents, unless they exist.
   *
   * @throws IOException if the directory cannot be created, or if it exists and is not private
   */
  public static void create(Path path) throws IOException {
    var ownerOnly = PosixFilePermissions.fromString("rwx------");
    Files.createDirectories(path, PosixFilePermissions.asFileAttribute(ownerOnly));
    var found = Files.readAttributes(path, PosixFileAttributes.class, LinkOption.NOFOLLOW_LINKS);
    if (!found.permissions().equals(ownerOnly)
        || !found.owner().equals(Files.getOwner(Path.of("/proc/self")))) {
      throw new IOException(path + " is accessible to other users");
    }
  }
}

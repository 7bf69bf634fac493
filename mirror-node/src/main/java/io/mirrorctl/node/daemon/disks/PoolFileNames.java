package io.mirrorctl.node.daemon.disks;

import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.nbd.NbdUri;
import java.util.Optional;

/** Recognizes the paths and URLs of the member files of volumes, without any I/O. */
public final class PoolFileNames {
  private PoolFileNames() {}

  /** Returns the file name in a disk's canonical name, if that has the form of a member file's. */
  public static Optional<MemberFileName> of(String disk) {
    String path = NbdUri.hasNbdScheme(disk) ? NbdUri.parse(disk).export() : disk;
    return MemberFileName.tryParse(path.substring(path.lastIndexOf('/') + 1));
  }

  /** Returns whether a disk is named like the member file of a volume. */
  public static boolean isPoolFile(String disk) {
    return of(disk).isPresent();
  }
}

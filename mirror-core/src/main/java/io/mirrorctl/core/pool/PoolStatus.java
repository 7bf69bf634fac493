package io.mirrorctl.core.pool;

import java.util.List;
import java.util.Optional;

/**
 * The state of an available pool at one moment.
 *
 * @param sectorBytes the smallest request that the pool's files accept: 512, or 4096 on a 4Kn disk
 * @param disks identifies, within the pool's host, the disks that store the pool; two pools of one
 *     host that have an element in common can fail together
 * @param files all member files, including temporary ones, in the order of their names
 * @param reflinks whether the pool can hold snapshots
 * @param images the images of all snapshots, including temporary ones, in the order of their names
 */
public record PoolStatus(
    int sectorBytes,
    List<String> disks,
    PoolSpace space,
    List<PoolFile> files,
    boolean reflinks,
    List<PoolImage> images) {
  public PoolStatus {
    disks = List.copyOf(disks);
    files = List.copyOf(files);
    images = List.copyOf(images);
  }

  /** Creates the status of a pool that cannot hold snapshots. */
  public PoolStatus(int sectorBytes, List<String> disks, PoolSpace space, List<PoolFile> files) {
    this(sectorBytes, disks, space, files, false, List.of());
  }

  /** Returns the finished image of a snapshot, if the pool has it. */
  public Optional<PoolImage> image(SnapshotId id) {
    return images.stream().filter(image -> image.id().equals(id) && !image.temporary()).findFirst();
  }

  /** Returns the file with the given name, if the pool has it. */
  public Optional<PoolFile> file(MemberFileName name) {
    return files.stream().filter(file -> file.name().equals(name)).findFirst();
  }
}

package io.mirrorctl.core.pool;

import com.google.common.math.LongMath;
import java.util.List;
import java.util.Optional;

/**
 * What the listing of a pool's directory shows, without mapping any file.
 *
 * @param reflinks whether files can share blocks
 * @param files the member files, in the order of their names
 * @param images the images, the oldest first
 */
public record PoolContents(
    long capacityBytes,
    long usedBytes,
    double overcommit,
    boolean reflinks,
    List<PoolFile> files,
    List<Image> images) {

  public PoolContents {
    files = List.copyOf(files);
    images = List.copyOf(images);
  }

  /**
   * An image.
   *
   * @param allocatedBytes the storage of the image, shared or not, with its extent map and manifest
   */
  public record Image(PoolImage listed, long allocatedBytes) {
    SnapshotId id() {
      return listed.id();
    }

    String fileName() {
      return new ImageFileName(id(), ImageFileName.Kind.IMAGE, listed.temporary()).toString();
    }
  }

  /** Returns the storage of all images, in which a shared block counts for each of its files. */
  long imageBytes() {
    return images.stream().mapToLong(Image::allocatedBytes).sum();
  }

  /** Returns the storage that members and images would occupy if they shared no blocks. */
  long allocatedBytes() {
    return files.stream().mapToLong(PoolFile::allocatedBytes).sum() + imageBytes();
  }

  /**
   * Returns the space if the pool's files occupy the first amount, and images retain the second.
   */
  PoolSpace space(long ownBytes, long chargedBytes) {
    return new PoolSpace(
        capacityBytes,
        usedBytes,
        Math.max(0, ownBytes),
        files.stream().mapToLong(PoolFile::sizeBytes).reduce(chargedBytes, LongMath::saturatedAdd),
        overcommit);
  }

  /** Returns the images that no longer change: the finished ones, and a complete temporary one. */
  List<Image> stableImages(Optional<SnapshotId> complete) {
    return images.stream()
        .filter(image -> !image.listed().temporary() || complete.equals(Optional.of(image.id())))
        .toList();
  }
}

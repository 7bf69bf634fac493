package io.mirrorctl.core.pool;

import io.mirrorctl.core.block.MappedExtent;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;
import java.util.function.Function;

/**
 * How the files of a pool share their blocks, according to their extent maps.
 *
 * <p>Members are mapped while they are written. Writes and discards only reduce what a member
 * shares, so the result remains a safe bound until the pool gets another image.
 *
 * @param extents the number of extents of the members
 */
record Sharing(
    Map<MemberFileName, Member> members,
    Map<SnapshotId, Link> images,
    CommonBlocks common,
    long extents) {
  static final Sharing UNKNOWN =
      new Sharing(Map.of(), Map.of(), new CommonBlocks.Builder().build(), 0);

  private static final double MAX_EXTENT_MAP_SHARE = 0.02;

  /**
   * The blocks of a member.
   *
   * @param writtenBytes the data that no other file has
   * @param unwrittenBytes the storage that was allocated in advance
   */
  record Member(long sharedBytes, long writtenBytes, long unwrittenBytes) {}

  /** What an image has in common with the previous image of its volume. */
  record Link(Optional<SnapshotId> previous, long unchangedBytes) {}

  /**
   * Maps the members, and the images whose predecessors have changed.
   *
   * @param stable the images that no longer change, the oldest first
   * @param cache keeps the links for later calls, even if this one fails
   * @param progress counts the extents that have been read
   */
  Sharing remeasure(
      PoolStorage storage,
      List<PoolFile> files,
      List<PoolContents.Image> stable,
      Map<SnapshotId, Link> cache,
      AtomicLong progress)
      throws PoolException {
    Function<String, ExtentCursor> cursors = file -> new ExtentCursor(storage, file, progress);
    Map<SnapshotId, Link> links = linksOf(stable, cache, cursors);
    long before = progress.get();
    var shared = new CommonBlocks.Builder();
    Map<MemberFileName, Member> mapped = new HashMap<>();
    for (PoolFile file : files) {
      mapped.put(
          file.name(),
          mapMember(
              cursors.apply(file.name().toString()), files.size() > 1 ? shared::add : _ -> {}));
    }
    long memberExtents = progress.get() - before;
    CommonBlocks blocks = shared.build();
    boolean isIncremental =
        links.keySet().containsAll(images.keySet()) && mapped.keySet().equals(members.keySet());
    if (isIncremental) {
      blocks.retain(common);
    }
    for (PoolContents.Image image : stable) {
      if (blocks.bytes() > 0 && !(isIncremental && images.containsKey(image.id()))) {
        ExtentCursor cursor = cursors.apply(image.fileName());
        for (var extent = cursor.from(0); extent != null; extent = cursor.from(extent.end())) {
          blocks.exclude(extent);
        }
      }
    }
    return new Sharing(mapped, links, blocks, memberExtents);
  }

  private static Map<SnapshotId, Link> linksOf(
      List<PoolContents.Image> stable,
      Map<SnapshotId, Link> cache,
      Function<String, ExtentCursor> cursors)
      throws PoolException {
    Map<SnapshotId, Link> links = new HashMap<>();
    Map<String, PoolContents.Image> newest = new HashMap<>();
    for (PoolContents.Image image : stable) {
      PoolContents.Image previous = newest.put(image.id().volume(), image);
      Link link = cache.get(image.id());
      if (previous == null) {
        link = new Link(Optional.empty(), 0);
      } else if (link == null || !link.previous().equals(Optional.of(previous.id()))) {
        long unchanged =
            cursors.apply(image.fileName()).bytesInCommon(cursors.apply(previous.fileName()));
        link = new Link(Optional.of(previous.id()), unchanged);
      }
      links.put(image.id(), link);
      cache.put(image.id(), link);
    }
    cache.keySet().retainAll(links.keySet());
    return links;
  }

  private static Member mapMember(ExtentCursor cursor, Consumer<MappedExtent> onShared)
      throws PoolException {
    long shared = 0;
    long written = 0;
    long unwritten = 0;
    for (var extent = cursor.from(0); extent != null; extent = cursor.from(extent.end())) {
      if (extent.isShared()) {
        shared += extent.length();
        onShared.accept(extent);
      } else if (extent.isUnwritten()) {
        unwritten += extent.length();
      } else {
        written += extent.length();
      }
    }
    return new Member(shared, written, unwritten);
  }

  /** Returns whether exactly these members and images were measured. */
  boolean covers(List<PoolFile> files, List<PoolContents.Image> stable) {
    return files.size() == members.size()
        && hasLostNoMember(files)
        && stable.size() == images.size()
        && knows(stable);
  }

  /** Returns whether all the given images were measured. */
  boolean knows(List<PoolContents.Image> stable) {
    return stable.stream().allMatch(image -> images.containsKey(image.id()));
  }

  private boolean hasLostNoMember(List<PoolFile> files) {
    return files.stream().filter(file -> members.containsKey(file.name())).count()
        == members.size();
  }

  /** Returns whether a member has more storage beyond its extents than its extent map can need. */
  boolean hasSurplus(PoolFile file) {
    Member member = members.get(file.name());
    return member != null
        && file.allocatedBytes() * (1 - MAX_EXTENT_MAP_SHARE)
            > member.sharedBytes() + member.writtenBytes() + member.unwrittenBytes();
  }

  /** Returns the <em>charge</em> of an image: what it can retain beyond the previous one. */
  OptionalLong charge(PoolContents.Image image) {
    Link link = images.get(image.id());
    return link == null
        ? OptionalLong.empty()
        : OptionalLong.of(Math.max(0, image.allocatedBytes() - link.unchangedBytes()));
  }

  /** Returns the sum of the known charges. */
  long charges(List<PoolContents.Image> listed) {
    return listed.stream().mapToLong(image -> charge(image).orElse(0)).sum();
  }

  /** Estimates the charge of a snapshot that is taken of a member now. */
  OptionalLong nextCharge(PoolFile file) {
    Member member = members.get(file.name());
    if (member == null) {
      return OptionalLong.empty();
    }
    long data = member.writtenBytes() + member.sharedBytes();
    boolean isFirst =
        images.keySet().stream().noneMatch(id -> id.volume().equals(file.name().volume()));
    // The member's own checksums stand in for the manifest, which has about the same size.
    return OptionalLong.of(isFirst ? data : member.writtenBytes());
  }

  /**
   * Returns the space of a pool whose images this measurement {@linkplain #knows knows}. Storage
   * that it cannot attribute counts as foreign, which includes the shared blocks that were
   * overwritten since.
   */
  PoolSpace space(PoolContents contents) {
    long charged = charges(contents.images());
    long exclusive = contents.files().stream().mapToLong(this::exclusiveBytes).sum();
    long commonBytes = hasLostNoMember(contents.files()) ? common.bytes() : 0;
    return contents.space(exclusive + commonBytes + charged, charged);
  }

  /** Returns a lower bound for the part of a member that can be overwritten in place. */
  long exclusiveBytes(PoolFile file) {
    Member member = members.get(file.name());
    if (member == null) {
      return 0;
    }
    // A temporary file can be a clone that is still gaining shared blocks.
    return Math.min(
        file.allocatedBytes() - member.sharedBytes(),
        file.name().temporary()
            ? member.writtenBytes() + member.unwrittenBytes()
            : file.sizeBytes());
  }
}

package io.mirrorctl.core.pool;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.MappedExtent;
import io.mirrorctl.core.block.OpenDirectory;
import io.mirrorctl.core.pool.PoolException.Reason;
import java.io.Closeable;
import java.io.IOException;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;

/** Lists and maps the files of a {@link DirectoryPool}. No file stays open between two calls. */
record DirectoryStorage(DirectoryPool pool) implements PoolStorage {

  @Override
  public String name() {
    return pool.path().toString();
  }

  @Override
  public PoolContents contents() throws PoolException {
    return pool.run(Reason.UNAVAILABLE, this::list);
  }

  private PoolContents list(OpenDirectory directory, PoolMarker marker) throws IOException {
    List<PoolFile> files = new ArrayList<>();
    Map<PoolImage, Instant> images = new HashMap<>();
    Map<SnapshotId, Long> allocated = new HashMap<>();
    Set<String> entries = new HashSet<>(directory.entries());
    Map<String, ImageFileName> names = OpenMembers.of(directory).parseImageNames(entries);
    Set<ImageFileName> parts = new HashSet<>(names.values());
    for (String entry : entries) {
      Optional<ImageFileName> part = Optional.ofNullable(names.get(entry));
      Optional<MemberFileName> member =
          part.isPresent() ? Optional.empty() : MemberFileName.tryParse(entry);
      Optional<OpenDirectory.FileSize> size =
          member.isPresent() || part.isPresent() ? directory.sizeOf(entry) : Optional.empty();
      // The blocks of a build count as foreign until it is finished.
      if (size.isEmpty() || part.filter(ImageFileName::isPartial).isPresent()) {
        continue;
      }
      if (member.isPresent()) {
        files.add(new PoolFile(member.get(), size.get().bytes(), size.get().allocatedBytes()));
        continue;
      }
      ImageFileName name = part.orElseThrow();
      allocated.merge(name.snapshot(), size.get().allocatedBytes(), Long::sum);
      if (name.kind() == ImageFileName.Kind.IMAGE) {
        images.put(
            new PoolImage(
                    name.snapshot(),
                    name.temporary(),
                    size.get().bytes(),
                    pool.path().resolve(entry).toString())
                .withDamaged(
                    !name.temporary()
                        && (!hasBlock(size) || isDamaged(name.snapshot(), parts, directory))),
            // A wrong clock only disorders the images, which can raise their charges but hides no
            // block.
            name.temporary() ? Instant.MAX : Instant.ofEpochMilli(size.get().modifiedMillis()));
      }
    }
    files.sort(Comparator.comparing(PoolFile::name));
    OpenDirectory.Usage usage = directory.usage();
    return new PoolContents(
        usage.usedBytes() + usage.usableBytes(),
        usage.usedBytes(),
        marker.overcommit(),
        directory.supportsReflinks(),
        files,
        images.entrySet().stream()
            .sorted(
                Map.Entry.<PoolImage, Instant>comparingByValue()
                    .thenComparing(image -> image.getKey().path()))
            .map(Map.Entry::getKey)
            .map(image -> new PoolContents.Image(image, allocated.getOrDefault(image.id(), 0L)))
            .toList());
  }

  private static boolean isDamaged(
      SnapshotId id, Set<ImageFileName> entries, OpenDirectory directory) throws IOException {
    return entries.contains(ImageFileName.damageMark(id))
        || !hasBlock(directory.sizeOf(id.manifestFileName()));
  }

  /** A shorter image or manifest may be impossible to open, so no reader would find its damage. */
  static boolean hasBlock(Optional<OpenDirectory.FileSize> file) {
    return file.filter(size -> size.bytes() >= BLOCK_BYTES).isPresent();
  }

  @Override
  public void reclaim(boolean surplus) throws PoolException {
    try (OpenDirectory directory = pool.openDirectory()) {
      var _ = pool.checkMarker(directory);
      directory.reclaim(surplus);
    }
  }

  @Override
  public List<MappedExtent> map(String file, long offset) throws PoolException {
    return pool.run(
        Reason.FAILED,
        (directory, _) -> {
          try (Closeable _ = OpenMembers.of(directory).lockMapping(file)) {
            // A stray write to a finished image shows in its map only after the writeback.
            boolean isFinished =
                ImageFileName.tryParse(file).filter(name -> !name.temporary()).isPresent();
            return directory.map(file, offset, isFinished);
          } catch (DeviceException e) {
            throw e.isNoSuchFile() ? pool.noSuchFile(file) : e;
          }
        });
  }
}

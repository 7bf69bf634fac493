package io.mirrorctl.core.copy;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.HostCommands;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.checksum.SealedBlocks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.ChecksumKind;
import io.mirrorctl.core.pool.DirectoryPool;
import io.mirrorctl.core.pool.ImageChanges;
import io.mirrorctl.core.pool.ImageRig;
import io.mirrorctl.core.pool.Manifest;
import io.mirrorctl.core.pool.ManifestWriter;
import io.mirrorctl.core.pool.MountedImage;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.core.pool.PoolImages;
import io.mirrorctl.core.pool.PoolMarker;
import io.mirrorctl.core.pool.SnapshotDescription;
import io.mirrorctl.core.pool.SnapshotId;
import java.io.Closeable;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.TreeMap;
import java.util.UUID;

/**
 * The snapshots of a volume in pools on XFS. The members are plain files, so that a test can make
 * any of them drop a write. The manifests describe what the client has written.
 */
final class ReflinkedHistory implements Closeable {
  static final int BLOCK = 4096;

  /** A snapshot, with its blocks that are not zeroes by their numbers. */
  record Taken(SnapshotId id, Map<Long, ByteBuffer> blocks, List<Integer> pools) {}

  private final MountedImage disk;
  private final List<DirectoryPool> pools = new ArrayList<>();
  private final TreeMap<Long, ByteBuffer> blocks = new TreeMap<>();
  private int count;

  long size = 8 << 20;
  ChecksumKind kind = ChecksumKind.COMBINED;
  List<Integer> members = List.of(0, 1);
  boolean hasEarlierServers;

  ReflinkedHistory(Path root) throws IOException {
    HostPrerequisites.requireRoot();
    disk = MountedImage.create(root, "xfs", 512);
    for (int pool = 0; pool < 3; pool++) {
      Path directory = Files.createDirectory(disk.directory().resolve("p" + pool));
      PoolMarker marker =
          PoolMarker.adopt(directory, Optional.empty(), OptionalDouble.empty(), Env.system());
      pools.add(DirectoryPool.standalone(directory, marker.uuid(), Env.system()));
    }
  }

  Path file(int pool, String name) {
    return pools.get(pool).path().resolve(name);
  }

  private Path member(int pool) {
    return file(pool, "member");
  }

  static void overwrite(Path path, long block, byte[] data) throws IOException {
    try (var file = new RandomAccessFile(path.toFile(), "rw")) {
      file.seek(block * BLOCK);
      file.write(data);
    }
  }

  private static void resize(Path path, long bytes) throws IOException {
    try (var file = new RandomAccessFile(path.toFile(), "rw")) {
      file.setLength(bytes);
    }
  }

  void write(long block, byte[] data) throws IOException {
    writeOnlyTo(members, block, data);
  }

  void writeOnlyTo(List<Integer> receivers, long block, byte[] data) throws IOException {
    for (int at = 0; at < data.length; at += BLOCK) {
      blocks.put(block + at / BLOCK, ByteBuffer.wrap(Arrays.copyOfRange(data, at, at + BLOCK)));
    }
    for (int pool : receivers) {
      overwrite(member(pool), block, data);
    }
  }

  /** Changes a block without changing its checksum. */
  void writeTwin(long block) throws IOException {
    write(block, SealedBlocks.twinOf(blocks.get(block).array()));
  }

  void trim(long block, long length) throws IOException {
    blocks.subMap(block, block + length).clear();
    for (int pool : members) {
      HostCommands.run(
          "xfs_io",
          "-c",
          "fpunch %d %d".formatted(block * BLOCK, length * BLOCK),
          member(pool).toString());
    }
  }

  /** Writes all data of a member again, as a resync or a rebuild does. */
  void rebuild(int pool) throws IOException {
    Files.deleteIfExists(member(pool));
    for (var block : blocks.entrySet()) {
      overwrite(member(pool), block.getKey(), block.getValue().array());
    }
  }

  Taken snapshot() throws IOException {
    count++;
    var id = new SnapshotId("db", "s" + count, new UUID(1, count));
    for (int pool : members) {
      resize(member(pool), size);
      HostCommands.run(
          "cp",
          "--reflink=always",
          member(pool).toString(),
          file(pool, id.imageFileName()).toString());
      writeManifest(id, file(pool, id.manifestFileName()));
    }
    return new Taken(id, Map.copyOf(blocks), members);
  }

  private void writeManifest(SnapshotId id, Path path) throws IOException {
    resize(path, Manifest.fileBytes(size));
    try (BlockDevice device = FileDevice.open(path, new DeviceAccess.Exclusive())) {
      var writer =
          new ManifestWriter(
              device, new SnapshotDescription(id, ImageRig.ARRAY, Instant.EPOCH, size, 512), kind);
      long next = 0;
      for (var block : blocks.entrySet()) {
        writer.appendZeroes(block.getKey() - next);
        writer.append(BlockChecksums.of(kind, block.getKey() * BLOCK, block.getValue()));
        next = block.getKey() + 1;
      }
      writer.appendZeroes(size / BLOCK - next);
      writer.finish();
    }
  }

  SnapshotReader open(Taken snapshot) throws IOException {
    return new SnapshotReader(
        snapshot.id(),
        snapshot.pools().stream().map(pool -> copy(snapshot.id(), pool)).toList(),
        Env.system());
  }

  private SnapshotCopy copy(SnapshotId id, int number) {
    PoolImages images = pools.get(number).images();
    SnapshotCopy.Origin origin =
        new SnapshotCopy.Origin() {
          @Override
          public UUID pool() {
            return pools.get(number).uuid();
          }

          @Override
          public ImageChanges changesSince(SnapshotId base, long offset) throws IOException {
            if (hasEarlierServers) {
              throw new PoolException(PoolException.Reason.INVALID, "the operation is not known");
            }
            return images.changes(base, id, offset);
          }

          @Override
          public void onDamage() {}
        };
    return new SnapshotCopy(
        "p" + number,
        () -> images.openImage(id),
        () -> images.openManifest(id),
        Optional.of(origin));
  }

  @Override
  public void close() throws IOException {
    disk.close();
  }
}

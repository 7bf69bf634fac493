package io.mirrorctl.core.pool;

import com.google.common.collect.MapMaker;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.OpenDirectory;
import java.io.Closeable;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.BasicFileAttributes;
import java.util.Collection;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.locks.ReentrantLock;

/**
 * The member files of one directory that this process has open for writing. A single host opens its
 * members by their paths, like any other disk, so the pool finds them here when it takes a
 * snapshot. Each is open exclusively, so no write can bypass its {@link PreservingDevice}.
 *
 * <p>Threading: thread-safe.
 */
public final class OpenMembers {
  /** The instances, by the device and inode numbers of their directories. */
  private static final Map<Object, OpenMembers> DIRECTORIES = new ConcurrentHashMap<>();

  /** All opened files, because a read-only one keeps its file system busy too. */
  private static final Set<FileDevice> FILES =
      Collections.newSetFromMap(new MapMaker().weakKeys().makeMap());

  private final ImageSlot slot = new ImageSlot();
  private final Defragmenter defragmenter = new Defragmenter(this);
  private final Map<MemberFileName, PreservingDevice> members = new ConcurrentHashMap<>();

  private final Map<UUID, SpaceLedger> ledgers = new ConcurrentHashMap<>();
  private final Map<String, ReentrantLock> mappingLocks = new MapMaker().weakValues().makeMap();

  private volatile Map<String, ImageFileName> imageNames = Map.of();

  private OpenMembers() {}

  static OpenMembers of(OpenDirectory directory) throws IOException {
    return of(directory.resolve("."));
  }

  static OpenMembers of(Path directory) throws IOException {
    Object key = Files.readAttributes(directory, BasicFileAttributes.class).fileKey();
    return DIRECTORIES.computeIfAbsent(key, _ -> new OpenMembers());
  }

  /** Opens a disk like {@link FileDevice#open}. If it is a member file, it supports snapshots. */
  public static BlockDevice open(Path path, DeviceAccess access) throws IOException {
    FileDevice file = FileDevice.open(path, access);
    FILES.add(file);
    if (!(access instanceof DeviceAccess.Exclusive)) {
      return file;
    }
    String name = String.valueOf(path.getFileName());
    Optional<MemberFileName> member = MemberFileName.tryParse(name);
    try {
      if (member.isPresent()
          || ImageFileName.tryParse(name).filter(ImageFileName::isPartial).isPresent()) {
        CopyOnWriteHint.apply(file);
      }
      return member.isPresent()
          ? of(path.toAbsolutePath().resolveSibling(".")).add(member.get(), file)
          : file;
    } catch (IOException e) {
      file.close();
      throw e;
    }
  }

  /** Closes the files that were opened in a directory whose file system has since shut down. */
  static void releaseIfShutDown(Path directory) throws IOException {
    // Such a directory no longer shows its device and inode numbers.
    for (FileDevice file : FILES) {
      if (Path.of(file.name()).startsWith(directory)) {
        file.releaseIfShutDown();
      }
    }
  }

  private PreservingDevice add(MemberFileName name, FileDevice file) {
    var member = new PreservingDevice(file, slot);
    members.values().removeIf(PreservingDevice::isClosed);
    members.put(name, member);
    return member;
  }

  Optional<PreservingDevice> find(MemberFileName name) {
    return Optional.ofNullable(members.get(name)).filter(member -> !member.isClosed());
  }

  /** Returns the open members, except those that can still be the target of a clone. */
  List<PreservingDevice> finishedMembers() {
    return members.keySet().stream()
        .filter(name -> !name.temporary())
        .flatMap(name -> find(name).stream())
        .toList();
  }

  /** Returns the ledger of a pool. A directory can hold different pools over time. */
  SpaceLedger ledger(UUID pool) {
    return ledgers.computeIfAbsent(pool, _ -> new SpaceLedger());
  }

  /** Takes the lock under which a file is open for mapping, so that no removal finds it in use. */
  Closeable lockMapping(String file) {
    ReentrantLock mappingLock = mappingLocks.computeIfAbsent(file, _ -> new ReentrantLock(true));
    mappingLock.lock();
    return mappingLock::unlock;
  }

  /** Returns the entries that are files of snapshots. Only those that are new need to be parsed. */
  Map<String, ImageFileName> parseImageNames(Collection<String> entries) {
    Map<String, ImageFileName> known = imageNames;
    Map<String, ImageFileName> names = HashMap.newHashMap(entries.size());
    for (String entry : entries) {
      Optional.ofNullable(known.get(entry))
          .or(() -> ImageFileName.tryParse(entry))
          .ifPresent(name -> names.put(entry, name));
    }
    imageNames = names;
    return names;
  }

  /** Returns the files of snapshots in the latest listing. */
  Collection<ImageFileName> imageNames() {
    return imageNames.values();
  }

  Defragmenter defragmenter() {
    return defragmenter;
  }

  ImageSlot slot() {
    return slot;
  }
}

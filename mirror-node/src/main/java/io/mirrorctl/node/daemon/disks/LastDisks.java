package io.mirrorctl.node.daemon.disks;

import com.google.common.collect.ImmutableList;
import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.core.block.PreallocatedFile;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.nbd.AttachLock;
import io.mirrorctl.node.daemon.ControlJson;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import org.jspecify.annotations.Nullable;
import tools.jackson.core.JacksonException;

/**
 * The disks that the node's arrays had when they were last in use, kept in a file: what took the
 * place of a disk since the configuration was written is found again, and names that have changed
 * places are noticed. Superblocks decide whether what is said here still holds, so it may be old,
 * another node's, or not there at all. The file also records which host attached each array last.
 *
 * <p>Threading: any thread. Failure: what cannot be saved is logged; only the help that it would
 * have given is lost.
 */
public final class LastDisks {
  private static final System.Logger LOG = System.getLogger(LastDisks.class.getName());

  /** Of more arrays those that were in use last are kept. */
  private static final int MOST_ARRAYS = 256;

  private static final long LONGEST_FILE = 1 << 20;

  private final Optional<Path> file;

  /** By name, the last one to change at the end. */
  private final Map<String, Last> arrays = new LinkedHashMap<>();

  /** The hosts that had the arrays attached last, by UUID. */
  private final Map<UUID, AttachLock.Claim> claims = new ConcurrentHashMap<>();

  /**
   * An array as it was.
   *
   * @param array its UUID
   * @param disks members and spares, by all names that may lead to them
   * @param holders device UUIDs of those that held all data; empty if an earlier version wrote this
   */
  public record Last(UUID array, ImmutableList<String> disks, ImmutableList<UUID> holders) {
    /** The disks for people: by names that outlive a boot, if there are any. */
    List<String> shown() {
      return DeviceNames.HOST.lasting(disks);
    }
  }

  /** In the file. */
  private record Entry(
      String name,
      String uuid,
      List<String> disks,
      @Nullable List<UUID> holders,
      AttachLock.@Nullable Claim attached) {}

  private record Content(List<Entry> arrays) {}

  /**
   * Begins with what the file says.
   *
   * @param file none: nothing outlives the process
   */
  public LastDisks(Optional<Path> file) {
    this.file = file;
    file.ifPresent(this::load);
  }

  private void load(Path from) {
    try {
      if (Files.size(from) > LONGEST_FILE) {
        throw new IOException("it is too long");
      }
      for (Entry entry :
          ControlJson.MAPPER.readValue(Files.readAllBytes(from), Content.class).arrays()) {
        arrays.put(
            entry.name(),
            new Last(
                MdUuid.parse(entry.uuid()),
                ImmutableList.copyOf(entry.disks()),
                entry.holders() == null
                    ? ImmutableList.of()
                    : ImmutableList.copyOf(entry.holders())));
        if (entry.attached() != null) {
          claims.put(MdUuid.parse(entry.uuid()), entry.attached());
        }
      }
    } catch (NoSuchFileException e) {
      // the first start
    } catch (IOException | JacksonException | IllegalArgumentException | NullPointerException e) {
      LOG.log(
          Level.WARNING,
          "{0}, which says what disks the arrays had, cannot be read and begins anew: {1}",
          from,
          e.getMessage());
    }
  }

  /** The array that had this name. */
  public synchronized Optional<Last> of(String name) {
    return Optional.ofNullable(arrays.get(name));
  }

  /** All disks that any of the arrays had. */
  synchronized List<String> all() {
    return arrays.values().stream().flatMap(last -> last.disks().stream()).distinct().toList();
  }

  /** The disks that an array had, whatever it was called. */
  synchronized List<String> disksOf(UUID array) {
    return arrays.values().stream()
        .filter(last -> last.array().equals(array))
        .flatMap(last -> last.disks().stream())
        .distinct()
        .toList();
  }

  /** Keeps what an array has now. Blocks: writes the file if that is news. */
  public synchronized void keep(String name, Last now) {
    if (now.equals(arrays.get(name))) {
      return;
    }
    arrays.remove(name);
    arrays.put(name, now);
    if (arrays.size() > MOST_ARRAYS) {
      arrays.remove(arrays.keySet().iterator().next());
    }
    save();
  }

  /** The host that had an array attached last, as far as is known. */
  public AttachLock.Claim claim(UUID array) {
    return claims.getOrDefault(array, AttachLock.Claim.NONE);
  }

  /** For a claim that must not last; to be {@linkplain #save saved}. */
  public void replace(UUID array, AttachLock.Claim now) {
    claims.put(array, now);
  }

  /** Records which host has an array attached now. Blocks: false if the file cannot be written. */
  public synchronized boolean claimed(UUID array, AttachLock.Claim now) {
    AttachLock.Claim before = claim(array);
    claims.put(array, now);
    boolean saved = save();
    if (!saved) {
      claims.put(array, before);
    }
    return saved;
  }

  /** Blocks: writes the file; false if that fails. */
  @CanIgnoreReturnValue
  public synchronized boolean save() {
    return file.isEmpty() || write(file.get());
  }

  private boolean write(Path to) {
    var content =
        new Content(
            arrays.entrySet().stream()
                .map(array ->
                    new Entry(
                        array.getKey(),
                        MdUuid.format(array.getValue().array()),
                        array.getValue().disks(),
                        array.getValue().holders(),
                        claims.get(array.getValue().array())))
                .toList());
    try {
      Files.createDirectories(to.getParent());
      new PreallocatedFile(to).replace(ControlJson.MAPPER.writeValueAsBytes(content));
      return true;
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "what disks the arrays have cannot be kept in {0}: {1}; make its directory writable, or name another with XDG_STATE_HOME",
          to,
          e.getMessage());
      return false;
    }
  }
}

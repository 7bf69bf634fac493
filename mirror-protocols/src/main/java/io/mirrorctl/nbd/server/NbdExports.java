package io.mirrorctl.nbd.server;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.AttachLock;
import io.mirrorctl.nbd.Nbd;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.ConcurrentSkipListMap;

/**
 * The devices an {@link NbdServer} offers, by name. The empty name, which clients use when they
 * name none, stands for the only export if there is exactly one.
 *
 * <p>The devices stay their owner's: nothing here closes them.
 *
 * <p>Threading: safe from any thread, also while servers run.
 */
public final class NbdExports {
  private static final Duration DRAIN = Duration.ofSeconds(30);

  private final ConcurrentSkipListMap<String, Export> byName = new ConcurrentSkipListMap<>();

  /**
   * Offers a device.
   *
   * @param name at most 4096 bytes of UTF-8 without NUL
   * @param description for people; may be empty
   * @throws IllegalArgumentException if the name cannot be an NBD export's, or is taken
   */
  public void add(String name, BlockDevice device, String description) {
    add(name, device, description, false);
  }

  /**
   * As {@link #add(String, BlockDevice, String)}.
   *
   * @param readOnly whether clients can only read until {@link #allowWrites}
   */
  public void add(String name, BlockDevice device, String description, boolean readOnly) {
    add(name, device, description, readOnly, AttachLock.ofThisProcess(), WriterLock.OPEN);
  }

  /**
   * As {@link #add(String, BlockDevice, String, boolean)}.
   *
   * @param lock lets in one client at a time of those that want to be the only one
   * @param writers says which clients may write
   */
  public void add(
      String name,
      BlockDevice device,
      String description,
      boolean readOnly,
      AttachLock lock,
      WriterLock writers) {
    checkString("name", name);
    checkString("description", description);
    if (byName.putIfAbsent(
            name,
            new Export(name, device, description, readOnly, new AttachedClient(lock), writers))
        != null) {
      throw new IllegalArgumentException("there is an NBD export \"" + name + "\" already");
    }
  }

  /**
   * Says whether clients of an export may write, as far as its device takes that. They learn this
   * when they connect.
   *
   * @return the connected clients that may write although writes are to be refused; nothing has
   *     changed then
   */
  public List<String> allowWrites(String name, boolean allowed) {
    Export export = byName.get(name);
    return export == null ? List.of() : export.allowWrites(allowed);
  }

  /**
   * Lets clients that connect from now on only read, until {@link #allowWrites}.
   *
   * @return the connected clients that continue to write
   */
  public List<String> admitOnlyReaders(String name) {
    Export export = byName.get(name);
    return export == null ? List.of() : export.admitOnlyReaders();
  }

  /**
   * Waits until clients that have just left an export are forgotten, as they could otherwise cause
   * a refusal. Does not wait longer than a second for one that is busy.
   */
  public void awaitLeaving(String name) {
    Export export = byName.get(name);
    if (export != null) {
      try {
        export.awaitLeaving(Export.LEAVING);
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
      }
    }
  }

  /**
   * The host that has an export attached, whether it is connected now or not.
   *
   * @throws IOException if it cannot be known
   */
  public Optional<String> attachedBy(String name) throws IOException {
    Export export = byName.get(name);
    return export == null ? Optional.empty() : export.attached().name();
  }

  /** The host that has an export attached and is connected; a dead one is soon no more. */
  public Optional<String> connectedHost(String name, Env env) {
    Export export = byName.get(name);
    return export == null ? Optional.empty() : export.attached().connected(env);
  }

  /**
   * Takes a device away as {@link #remove(String, Duration)} does, with half a minute for requests
   * in flight.
   */
  public boolean remove(String name) throws InterruptedException {
    return remove(name, DRAIN);
  }

  /**
   * Takes a device away. Its clients' requests in flight are finished, new ones fail with
   * ESHUTDOWN; then the connections are closed, and when this method returns the device is not used
   * any more.
   *
   * @param drain after this time requests that have not reached the device are given up
   * @return false if there is no such export
   * @throws InterruptedException if interrupted while waiting; the export is gone, and the waiting
   *     may be taken up again only by the device's own means
   */
  public boolean remove(String name, Duration drain) throws InterruptedException {
    Export export = byName.remove(name);
    if (export == null) {
      return false;
    }
    export.close(drain);
    return true;
  }

  /** The names, in order. */
  public List<String> names() {
    return List.copyOf(byName.keySet());
  }

  /** All exports, by name. */
  List<Export> all() {
    return List.copyOf(byName.values());
  }

  /** The export a client means by this name. */
  Optional<Export> find(String name) {
    Export named = byName.get(name);
    if (named == null && name.isEmpty()) {
      List<Export> all = all();
      return all.size() == 1 ? Optional.of(all.getFirst()) : Optional.empty();
    }
    return Optional.ofNullable(named);
  }

  private static void checkString(String what, String text) {
    if (text.indexOf('\0') >= 0) {
      throw new IllegalArgumentException("the " + what + " of an NBD export contains NUL");
    }
    int bytes = text.getBytes(StandardCharsets.UTF_8).length;
    if (bytes > Nbd.MAX_STRING) {
      throw new IllegalArgumentException(
          "the %s of an NBD export has %d bytes; at most %d are allowed"
              .formatted(what, bytes, Nbd.MAX_STRING));
    }
  }
}

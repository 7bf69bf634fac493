package io.mirrorctl.attach;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.base.Splitter;
import io.mirrorctl.attach.worker.DeviceDescriptors;
import io.mirrorctl.attach.worker.NativeFileDescriptor;
import io.mirrorctl.attach.worker.UnixSocket;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;

/**
 * The file descriptor store of systemd, which keeps the devices and request logs of attachments
 * open while their supervisor restarts; see {@code sd_notify(3)} and {@code sd_listen_fds(3)}.
 *
 * <p>A descriptor is stored under the name {@code CLIENT.KIND}. The client ID is new for each
 * attachment, so a descriptor is never mistaken for that of a later attachment of the same array.
 *
 * <p>Threading: any thread.
 */
final class SystemdDescriptorStore {
  private static final System.Logger LOG = System.getLogger(SystemdDescriptorStore.class.getName());

  private static final int FIRST_INHERITED = 3;

  private final Optional<String> socket;

  /** The kinds of descriptor that are stored for each client. */
  private final Map<UUID, Set<String>> stored = new ConcurrentHashMap<>();

  /**
   * Creates a store.
   *
   * @param socket the notification socket of systemd, or empty for a store that keeps nothing
   */
  SystemdDescriptorStore(Optional<String> socket) {
    this.socket = socket;
  }

  /**
   * Returns the descriptors that systemd has passed to this process, by client and kind. They stay
   * in the store. Call this method once.
   */
  Map<UUID, Map<String, NativeFileDescriptor>> inherit(Map<String, String> environment) {
    Map<UUID, Map<String, NativeFileDescriptor>> inherited = new HashMap<>();
    if (Long.toString(ProcessHandle.current().pid()).equals(environment.get("LISTEN_PID"))) {
      int number = FIRST_INHERITED;
      for (String name : Splitter.on(':').split(environment.getOrDefault("LISTEN_FDNAMES", ""))) {
        var descriptor = new NativeFileDescriptor(number++);
        List<String> parts = Splitter.on('.').splitToList(name);
        if (parts.size() == 2) {
          inherited
              .computeIfAbsent(UUID.fromString(parts.getFirst()), _ -> new HashMap<>())
              .put(parts.getLast(), descriptor);
        }
      }
    }
    inherited.forEach((client, kinds) -> stored.put(client, Set.copyOf(kinds.keySet())));
    return inherited;
  }

  /** Stores copies of the descriptors of a device. */
  void add(UUID client, DeviceDescriptors descriptors) throws IOException {
    Map<String, NativeFileDescriptor> byKind = descriptors.byName();
    stored.put(client, Set.copyOf(byKind.keySet()));
    for (Map.Entry<String, NativeFileDescriptor> entry : byKind.entrySet()) {
      // Without FDPOLL=0, systemd would drop a descriptor that reports an error or a hangup.
      send("FDSTORE=1\nFDPOLL=0", client, entry.getKey(), List.of(entry.getValue()));
    }
  }

  /** Makes systemd close its copies of a client's descriptors, if it has any. */
  void remove(UUID client) {
    Set<String> kinds = stored.remove(client);
    for (String kind : kinds == null ? Set.<String>of() : kinds) {
      try {
        send("FDSTOREREMOVE=1", client, kind, List.of());
      } catch (IOException e) {
        LOG.log(
            Level.WARNING,
            "systemd keeps a descriptor of a detached array until this service restarts: {0}",
            e.getMessage());
      }
    }
  }

  private void send(String command, UUID client, String kind, List<NativeFileDescriptor> attached)
      throws IOException {
    if (socket.isPresent()) {
      String text = "%s\nFDNAME=%s.%s".formatted(command, client, kind);
      UnixSocket.sendDatagram(socket.get(), text.getBytes(UTF_8), attached);
    }
  }
}

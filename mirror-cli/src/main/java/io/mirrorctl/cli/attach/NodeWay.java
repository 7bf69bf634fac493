package io.mirrorctl.cli.attach;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.VolatileDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.AttachLock;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.ExportProbe;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import java.io.IOException;
import java.time.Duration;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicReference;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.jspecify.annotations.Nullable;

/** The array by the NBD server of a node. */
final class NodeWay implements ArrayLink.Way {
  private static final Duration CONNECTING = Duration.ofSeconds(10);

  private final NbdUri uri;
  private final NbdClientConfig config;
  private final AttachLock.Client self;
  private final SameArray array;
  private final Env env;

  /**
   * @param self the same for all ways to the array
   * @param array the same, too
   */
  NodeWay(NbdUri uri, NbdClientTls tls, AttachLock.Client self, SameArray array, Env env) {
    this.uri = uri;
    this.config =
        NbdClientConfig.DEFAULT
            .withTls(tls)
            .withTimeouts(CONNECTING, ArrayLink.ANSWERING)
            .withRetryLimit(Duration.ZERO); // the caller knows better where to continue
    this.self = self;
    this.array = array;
    this.env = env;
  }

  @Override
  public VolatileDevice connect(boolean returns) throws IOException {
    NbdDevice device = NbdDevice.attach(uri, config, self, returns, env);
    try {
      array.check(device.description());
      return device;
    } catch (DeviceException e) {
      device.detach(); // else the other array would wait for this host
      throw e;
    }
  }

  @Override
  public void probe() throws IOException {
    long _ = ExportProbe.sizeBytes(uri, config, env);
  }

  @Override
  public String toString() {
    return uri.address().toString();
  }

  /**
   * The array that a host has attached, by the UUID that nodes name: another array may have got its
   * name since. Nodes of earlier releases name none, and are believed.
   *
   * <p>Threading: any thread.
   */
  static final class SameArray {
    private static final Pattern UUID = Pattern.compile("UUID ([0-9a-f]{8}(:[0-9a-f]{8}){3})");

    private final AtomicReference<@Nullable String> known = new AtomicReference<>();

    /**
     * Looks at what a node says of the array, each time it is reached.
     *
     * @throws DeviceException if it is another one than the first time
     */
    void check(String description) throws DeviceException {
      Matcher found = UUID.matcher(description);
      if (!found.find()) {
        return;
      }
      String now = found.group(1);
      known.compareAndSet(null, now);
      if (!now.equals(known.get())) {
        throw new DeviceException(
            IoFailure.GONE,
            "another array has the name there now, with UUID %s, not %s; bring that one back, or detach this one and attach the other"
                .formatted(now, known.get()));
      }
    }
  }
}

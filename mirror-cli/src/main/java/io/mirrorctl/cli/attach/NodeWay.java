package io.mirrorctl.cli.attach;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.VolatileDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.AttachLock;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import java.io.IOException;
import java.time.Duration;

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
  public String toString() {
    return uri.address().toString();
  }
}

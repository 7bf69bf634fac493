package io.mirrorctl.cli.attach;

import io.mirrorctl.core.block.BlockDevice.Extent;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.nbd.client.NbdExportInfoQuery;
import java.io.IOException;
import java.time.Duration;
import java.util.List;

/**
 * The usage of an attached array, as reported by the node that serves it. The attached device
 * reports neither holes nor the never-written mark, so this class has its own read-only connection.
 */
final class NbdArrayUsage implements ArrayUsage {
  private final NbdUri uri;
  private final NbdClientConfig config;
  private final NbdDevice export;
  private final Env env;

  private NbdArrayUsage(NbdUri uri, NbdClientConfig config, Env env) throws IOException {
    this.uri = uri;
    this.config = config;
    this.export = NbdDevice.connect(uri, config, env);
    this.env = env;
  }

  /**
   * Connects to the node that serves an attached device, or returns {@link #UNKNOWN} if that fails.
   * The other nodes are not asked, because they might serve a different array under the same name.
   *
   * @param address the address of the node that serves the device
   */
  static ArrayUsage of(AttachNodeList nodes, String address, Env env) {
    NbdClientConfig config =
        NbdClientConfig.DEFAULT
            .withTls(nodes.tls().withHostPolicy())
            .withReadOnly(true)
            .withRetryLimit(Duration.ZERO);
    for (NbdUri uri : nodes.nodes()) {
      if (uri.address().toString().equals(address)) {
        try {
          return new NbdArrayUsage(uri, config, env);
        } catch (IOException e) {
          return UNKNOWN;
        }
      }
    }
    return UNKNOWN;
  }

  @Override
  public boolean isNeverWritten() {
    try {
      return NbdExportInfoQuery.isNeverWritten(uri, config, env);
    } catch (IOException e) {
      return false;
    }
  }

  @Override
  public List<Extent> extents(long offset, long length) {
    try {
      return export.extents(offset, length);
    } catch (IOException e) {
      return UNKNOWN.extents(offset, length);
    }
  }

  @Override
  public void close() throws IOException {
    export.close();
  }
}

package io.mirrorctl.node.daemon.volumes;

import com.google.common.collect.ListMultimap;
import com.google.common.collect.MultimapBuilder;
import io.mirrorctl.core.copy.TransferBatch;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.client.SourceConnection;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.TlsContexts;
import io.mirrorctl.node.daemon.inventory.ReplicaGrant;
import io.mirrorctl.volume.state.ReplicaLink;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Collectors;
import javax.net.ssl.SSLContext;

/** Connects replicas to their sources. Threading: any thread. */
final class SourceConnector {

  private final Env env;

  /** For each source's array, the address to try first. */
  private final Map<UUID, String> preferred = new ConcurrentHashMap<>();

  SourceConnector(Env env) {
    this.env = env;
  }

  ReplicaLink connect(String text) throws IOException {
    ReplicaGrant grant = ReplicaGrant.decode(text);
    SSLContext tls = TlsContexts.client("the grant", grant.identity(), grant.authorities());
    List<String> addresses = new ArrayList<>(grant.addresses());
    Collections.rotate(addresses, -Math.max(0, addresses.indexOf(preferred.get(grant.array()))));
    ListMultimap<String, String> failures =
        MultimapBuilder.linkedHashKeys().arrayListValues().build();
    for (String address : addresses) {
      try {
        String next = addresses.get((addresses.indexOf(address) + 1) % addresses.size());
        var link =
            new Link(
                SourceConnection.open(Endpoint.parse(address), tls, env),
                () -> preferred.put(grant.array(), next));
        preferred.put(grant.array(), address);
        return link;
      } catch (InterruptedIOException e) {
        throw e;
      } catch (IOException e) {
        failures.put(String.valueOf(e.getMessage()), address);
      }
    }
    throw new IOException(
        failures.asMap().entrySet().stream()
            .map(failure ->
                failure.getValue().stream().allMatch(failure.getKey()::contains)
                    ? failure.getKey()
                    : "at %s, %s"
                        .formatted(String.join(" and ", failure.getValue()), failure.getKey()))
            .collect(
                Collectors.joining(
                    "; ",
                    "",
                    ". If the source is up, check the route to it, or issue a new grant")));
  }

  private record Link(SourceConnection connection, Runnable onFailure) implements ReplicaLink {

    @Override
    public byte[] exchange(byte[] request, TransferBatch.Sink batches) throws IOException {
      try {
        return connection.exchange(request, batches::accept);
      } catch (IOException e) {
        onFailure.run();
        throw e;
      }
    }

    @Override
    public void close() {
      connection.close();
    }
  }
}

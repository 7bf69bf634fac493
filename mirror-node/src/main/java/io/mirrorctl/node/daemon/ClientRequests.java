package io.mirrorctl.node.daemon;

import static com.google.common.base.Preconditions.checkArgument;

import com.fasterxml.jackson.annotation.JsonTypeName;
import io.mirrorctl.node.daemon.NodeRequest.Query;
import java.util.List;
import java.util.Optional;

/**
 * The requests about outside clients, which nodes of earlier releases reject. See {@link
 * NodeRequest}.
 */
interface ClientRequests {
  /** Lists the clients. */
  @JsonTypeName("clients")
  record Clients() implements Query<List<OutsideClient>> {}

  /**
   * Returns the authorities that a client must trust, in PEM format. The text is empty if the first
   * client needs a {@link OutsideClient.Port}.
   */
  @JsonTypeName("server-authorities")
  record ServerAuthorities() implements Query<String> {}

  /** Adds a client. The response lists the URLs of the nodes. */
  @JsonTypeName("client-add")
  record AddClient(
      String client,
      List<String> volumes,
      boolean readOnly,
      OutsideClient.Credentials credentials,
      Optional<OutsideClient.Port> port)
      implements NodeRequest<List<String>> {
    public AddClient {
      OutsideClient.checkName(client);
      checkArgument(
          OutsideClient.replicatedBy(client).isEmpty(),
          "%s is the name of a replica's grant; use mirrorctl replicate VOLUME --grant",
          client);
      checkArgument(!volumes.isEmpty(), "a client needs at least one volume");
      volumes = volumes.stream().map(ArrayNameValidator::check).distinct().toList();
    }
  }

  /** Adds a certificate to those of a client. The response lists the URLs of the nodes. */
  @JsonTypeName("client-renew")
  record RenewClient(String client, OutsideClient.Credentials credentials)
      implements NodeRequest<List<String>> {
    public RenewClient {
      OutsideClient.checkName(client);
      checkArgument(
          OutsideClient.replicatedBy(client).isEmpty(),
          "%s is the name of a replica's grant; use mirrorctl replicate VOLUME --grant",
          client);
    }
  }

  /** Removes a client with all its certificates. */
  @JsonTypeName("client-revoke")
  record RevokeClient(String client) implements NodeRequest<NodeRequest.Outcome> {
    public RevokeClient {
      OutsideClient.checkName(client);
    }
  }
}

package io.mirrorctl.node.daemon;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Internal;
import io.mirrorctl.core.pool.PoolMarker;
import io.mirrorctl.nbd.NbdUri;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.UUID;
import java.util.regex.Pattern;

/**
 * A pool of the node's own host, in which the node may place the members of volumes.
 *
 * @param name the name of the pool on its host, such as {@code sdb}
 * @param uuid the UUID that the pool's marker must show
 * @param location for a standalone node, the absolute path of the directory; for a cluster node,
 *     the URL at which all nodes reach the pool's server, without an export name
 */
@Api
public record PoolConfig(String name, UUID uuid, String location) {
  private static final Pattern NAME = Pattern.compile("[A-Za-z0-9][A-Za-z0-9._+-]{0,127}");

  public PoolConfig {
    checkName(name);
    location = canonicalLocation(location);
  }

  /**
   * Validates the name of a pool.
   *
   * @throws IllegalArgumentException if the name is invalid
   */
  @Internal
  public static void checkName(String name) {
    checkArgument(
        NAME.matcher(name).matches(),
        "\"%s\" cannot be a pool's name: use 1 to 128 letters, digits and . _ + -, starting with a letter or digit",
        name);
  }

  private static String canonicalLocation(String text) {
    if (NbdUri.hasNbdScheme(text)) {
      NbdUri uri = NbdUri.parse(text);
      checkArgument(
          uri.export().isEmpty(),
          "%s names an export; the URL of a pool ends after the port",
          text);
      return uri.toString();
    }
    checkArgument(text.startsWith("/"), "\"%s\" is neither an absolute path nor an NBD URL", text);
    return Path.of(text).normalize().toString();
  }

  /**
   * Makes an empty directory a pool of a standalone node, or takes over the pool that the directory
   * already is. Call this method once and store the result: at a later start, the directory may be
   * the empty mount point of a missing disk, which would become a new pool.
   *
   * @throws IOException if the directory is missing or has other contents
   */
  public static PoolConfig ofDirectory(String name, Path directory, Env env) throws IOException {
    checkName(name);
    PoolMarker marker = PoolMarker.adopt(directory, Optional.empty(), OptionalDouble.empty(), env);
    return new PoolConfig(name, marker.uuid(), directory.toAbsolutePath().toString());
  }

  /** Returns whether the location is the URL of a server. */
  public boolean isServed() {
    return NbdUri.hasNbdScheme(location);
  }
}

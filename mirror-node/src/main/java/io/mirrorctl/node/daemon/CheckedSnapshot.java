package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * What a check has found in the copies of a snapshot.
 *
 * @param name {@code VOLUME@NAME}
 * @param readable whether the available copies together have every block
 * @param checkedBytes the data that was read from each copy, without what the snapshot shares with
 *     the one that was checked before it
 */
@JsonIgnoreProperties(ignoreUnknown = true)
public record CheckedSnapshot(
    String name, UUID uuid, boolean readable, long checkedBytes, List<Copy> copies) {
  /** The image and the manifest are correct. */
  public static final String INTACT = "intact";

  /** A part of the image or the manifest is wrong or unreadable. */
  public static final String DAMAGED = "damaged";

  /** The copy is missing, or could not be reached. */
  public static final String UNCHECKED = "unchecked";

  /**
   * The result for one copy.
   *
   * @param result {@link #INTACT}, {@link #DAMAGED} or {@link #UNCHECKED}
   * @param fault describes what went wrong when the copy was read
   */
  @JsonIgnoreProperties(ignoreUnknown = true)
  public record Copy(String pool, String result, Optional<String> fault) {}

  /** Returns whether any copy is damaged. */
  public boolean damaged() {
    return copies.stream().anyMatch(copy -> copy.result().equals(DAMAGED));
  }
}

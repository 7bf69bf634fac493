package io.mirrorctl.core.array.internal.membership;

import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import java.util.UUID;
import java.util.function.Consumer;

/**
 * The identity and the settings of an assembled array, and its connections to the rest of the node.
 * The context contains no component of the array.
 *
 * @param name the name under which this node knows the array
 * @param events delivers an event to the array's listeners
 */
public record ArrayContext(
    String name,
    UUID uuid,
    BitmapKind kind,
    ArrayOptions options,
    Consumer<ArrayEvent> events,
    ClusterPort cluster,
    Env env) {
  public ArrayAccessMode access() {
    return new ArrayAccessMode(name, options.readOnly());
  }
}

import static java.nio.charset.StandardCharsets.UTF_8;

import com.alipay.sofa.jraft.Closure;
import com.alipay.sofa.jraft.Iterator;
import com.alipay.sofa.jraft.JRaftUtils;
import com.alipay.sofa.jraft.Node;
import com.alipay.sofa.jraft.RaftGroupService;
import com.alipay.sofa.jraft.Status;
import com.alipay.sofa.jraft.closure.ReadIndexClosure;
import com.alipay.sofa.jraft.conf.Configuration;
import com.alipay.sofa.jraft.core.StateMachineAdapter;
import com.alipay.sofa.jraft.entity.LeaderChangeContext;
import com.alipay.sofa.jraft.entity.PeerId;
import com.alipay.sofa.jraft.entity.Task;
import com.alipay.sofa.jraft.error.RaftError;
import com.alipay.sofa.jraft.error.RaftException;
import com.alipay.sofa.jraft.option.NodeOptions;
import com.alipay.sofa.jraft.option.ReadOnlyOption;
import com.alipay.sofa.jraft.storage.snapshot.SnapshotReader;
import com.alipay.sofa.jraft.storage.snapshot.SnapshotWriter;
import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.FileInputStream;
import java.io.FileOutputStream;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.TreeMap;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executors;
import java.util.stream.Collectors;

/**
 * Replicated registers on SOFAJRaft. It takes snapshots if the property snapshot.seconds is above 0.
 *
 * <p>Usage: Store DATA ADDRESS PORT OWN_PEER_ADDRESS PEERS READS SYNC_META. The paths of its requests:
 *
 * <pre>
 * /read/KEY  /write/KEY/VALUE  /cas/KEY/OLD/NEW    409 if the value is not OLD
 * /add/PEER  /remove/PEER  /status  /state
 * </pre>
 *
 * A node that is not the leader refuses changes with 421. After 503, the outcome is unknown.
 */
public final class Store extends StateMachineAdapter {
    /** The name of {@link #applied} in a snapshot. No key has a slash. */
    private static final String APPLIED = "/applied";

    private final Map<String, String> values = new ConcurrentHashMap<>();
    private final PeerId own;
    private final boolean readsLocally;
    private volatile Node node;
    /** The latest term with a known leader, and that leader, as JSON fields. */
    private volatile String leadership = "\"term\":0";
    private volatile List<PeerId> voters = List.of();
    /** The index of the last applied command. It changes with the values, under the lock of this object. */
    private long applied;

    private Store(PeerId own, boolean readsLocally) {
        this.own = own;
        this.readsLocally = readsLocally;
    }

    /** Answers a request when the library has finished with it. */
    private static final class Reply implements Closure {
        private final HttpExchange exchange;
        private boolean isMismatch;

        Reply(HttpExchange exchange) {
            this.exchange = exchange;
        }

        @Override
        public void run(Status status) {
            send(!status.isOk() ? 503 : isMismatch ? 409 : 200, status.getRaftError().name());
        }

        void send(int code, String text) {
            try {
                byte[] body = text.getBytes(UTF_8);
                exchange.sendResponseHeaders(code, body.length);
                exchange.getResponseBody().write(body);
            } catch (IOException error) {
                // The client has given up.
            } finally {
                exchange.close();
            }
        }
    }

    /** After an error, such as one of the disk, the library stops the node until it is started again. */
    @Override
    public void onError(RaftException error) {
        super.onError(error);
        Runtime.getRuntime().halt(1);
    }

    @Override
    public synchronized void onApply(Iterator entries) {
        for (; entries.hasNext(); entries.next()) {
            String[] command = UTF_8.decode(entries.getData().duplicate()).toString().split("/");
            boolean matches = command[0].equals("write") || get(command[1]).equals(command[2]);
            if (matches) {
                values.put(command[1], command[command.length - 1]);
            }
            applied = entries.getIndex();
            Reply reply = (Reply) entries.done();
            if (reply != null) {
                reply.isMismatch = !matches;
                reply.run(Status.OK());
            }
        }
    }

    @Override
    public synchronized void onSnapshotSave(SnapshotWriter writer, Closure done) {
        Properties saved = new Properties();
        saved.putAll(values);
        saved.put(APPLIED, Long.toString(applied));
        try (FileOutputStream file = new FileOutputStream(writer.getPath() + "/values")) {
            saved.store(file, null);
            file.getFD().sync();
        } catch (IOException error) {
            done.run(new Status(RaftError.EIO, "%s", error));
            return;
        }
        writer.addFile("values");
        done.run(Status.OK());
    }

    /** No key is ever removed, so a snapshot has all keys of the state that it replaces. */
    @Override
    public synchronized boolean onSnapshotLoad(SnapshotReader reader) {
        Properties saved = new Properties();
        try (FileInputStream file = new FileInputStream(reader.getPath() + "/values")) {
            saved.load(file);
            applied = Long.parseLong((String) saved.remove(APPLIED));
        } catch (IOException | NumberFormatException error) {
            error.printStackTrace();
            return false;
        }
        saved.forEach((key, value) -> values.put((String) key, (String) value));
        return true;
    }

    @Override
    public void onLeaderStart(long term) {
        noteLeader(term, own);
    }

    @Override
    public void onStartFollowing(LeaderChangeContext change) {
        noteLeader(change.getTerm(), change.getLeaderId());
    }

    @Override
    public void onConfigurationCommitted(Configuration configuration) {
        voters = List.copyOf(configuration.getPeers());
    }

    private void noteLeader(long term, PeerId leader) {
        leadership = "\"term\":" + term + ",\"elected\":" + json(leader);
    }

    private String get(String key) {
        return values.getOrDefault(key, "null");
    }

    private synchronized String state() {
        UUID hash = UUID.nameUUIDFromBytes(new TreeMap<>(values).toString().getBytes(UTF_8));
        return "{\"applied\":" + applied + ",\"hash\":\"" + hash + "\"}";
    }

    private static String json(PeerId peer) {
        return peer == null ? "null" : "\"" + peer + "\"";
    }

    private void read(String key, Reply reply) {
        if (readsLocally) {
            reply.send(200, get(key));
            return;
        }
        node.readIndex(new byte[0], new ReadIndexClosure() {
            @Override
            public void run(Status status, long index, byte[] context) {
                if (status.isOk()) {
                    reply.send(200, get(key));
                } else {
                    reply.run(status);
                }
            }
        });
    }

    private void handle(HttpExchange exchange) {
        String command = exchange.getRequestURI().getPath().substring(1);
        String[] words = command.split("/");
        Reply reply = new Reply(exchange);
        if (command.equals("status")) {
            String members = voters.stream().map(Store::json).collect(Collectors.joining(","));
            reply.send(200, "{" + leadership + ",\"leader\":" + json(node.getLeaderId()) + ",\"voters\":[" + members + "]}");
        } else if (command.equals("state")) {
            reply.send(200, state());
        } else if (command.matches("read/[^/]+")) {
            read(words[1], reply);
        } else if (!node.isLeader()) {
            reply.send(421, json(node.getLeaderId()));
        } else if (command.matches("write(/[^/]+){2}|cas(/[^/]+){3}")) {
            node.apply(new Task(ByteBuffer.wrap(command.getBytes(UTF_8)), reply));
        } else if (command.matches("add/[^/]+")) {
            node.addPeer(JRaftUtils.getPeerId(words[1]), reply);
        } else if (command.matches("remove/[^/]+")) {
            node.removePeer(JRaftUtils.getPeerId(words[1]), reply);
        } else {
            reply.send(404, "unknown request");
        }
    }

    public static void main(String[] arguments) throws IOException {
        String data = arguments[0];
        String reads = arguments[5];
        if (!List.of("index", "lease", "local").contains(reads)) {
            throw new IllegalArgumentException("reads: expected index, lease or local");
        }
        Store store = new Store(JRaftUtils.getPeerId(arguments[3]), reads.equals("local"));
        NodeOptions options = new NodeOptions();
        options.setFsm(store);
        options.setLogUri(data + "/log");
        options.setRaftMetaUri(data + "/meta");
        int snapshotSeconds = Integer.getInteger("snapshot.seconds", 0);
        if (snapshotSeconds > 0) {
            options.setSnapshotUri(data + "/snapshot");
            options.setSnapshotIntervalSecs(snapshotSeconds);
        }
        options.setInitialConf(JRaftUtils.getConfiguration(arguments[4]));
        // The library reports only changes of the configuration.
        store.onConfigurationCommitted(options.getInitialConf());
        options.getRaftOptions().setSyncMeta(Boolean.parseBoolean(arguments[6]));
        options.getRaftOptions().setReadOnlyOptions(
            reads.equals("lease") ? ReadOnlyOption.ReadOnlyLeaseBased : ReadOnlyOption.ReadOnlySafe);
        store.node = new RaftGroupService("ordeal", store.own, options).start();

        HttpServer server = HttpServer.create(new InetSocketAddress(arguments[1], Integer.parseInt(arguments[2])), 128);
        server.createContext("/", store::handle);
        server.setExecutor(Executors.newCachedThreadPool());
        server.start();
    }
}

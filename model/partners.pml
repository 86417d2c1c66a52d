/* The rules for two failover partners, for one address and two clients: Reservations, Handover, Return, Belief and
 * Rank in docs/explanation/protocol.md.
 *
 * Property: the address is never leased to two clients at once, unless a run is excused (see below).
 *
 * Servers stop cleanly, crash, start and are declared down any number of times, by the operator or a timer. They
 * synchronise only when the server link happens to work. Apart from that they may hear each other's beacons. Clients
 * reach every running server.
 */

#ifndef RESERVES
#define RESERVES 0 /* the operator's edit: 1 reserves the address, 0 raises the lease time */
#endif
#ifndef FAULT
#define FAULT 0 /* in place of an edit: 1 frames to server 0 are lost for a time, 2 a stopped server loses its disk,
                 * 3 those frames are lost for good, and server 1 may outlive server 0 */
#endif

/* Each rule can be left out with -DWITHOUT=NAME. */
#define OLD_LEASES_WAIT 1       /* beside a stopped partner, a lease from before the stop ends only by agreement */
#define BELIEF_NEEDS_DOWN 2     /* a server believes a client only once the partner is declared down */
#define SENDING_ENDS_PRIVACY 3  /* a server ends a binding alone only if its record has never left */
#define RESUMED_IS_NEW 4        /* a binding that has expired at both servers is resumed for the lead time */
#define ABSENT_WAITS_LEASE 5    /* a server that was off waits a lease time for a takeover */
#define FULL_AFTER_LEAD 6       /* unreplicated leases are short for a lead time after a declaration */
#define BEACON_DEMOTES 7        /* a server allocates nothing while it hears that its partner serves without it */
#define DEMOTED_RENEWS_OWN 8    /* such a server renews only the leases that it granted last; the others may be stale */
#define BEACON_PROTECTS 9       /* a server that hears a partner which it has declared down waits anew */
#define KNOWN_LEASE_TIME 10     /* no lease is longer than the lease time at the last synchronisation */
#define RESERVED_NEEDS_PARTNER 11 /* any server binds a reserved address, once its partner knows that or has stopped */
#define UNHEARD_YIELDS 12       /* a server prolongs nothing while a partner that does not hear it has declared it down */
#define BEACON_ENDS_HANDOVER 13 /* a disk is lost without harm only if its server was not heard since its handover */
#define FORGETFUL_YIELDS 14     /* a server that has lost its disk allocates nothing while it sees its partner serve */
#define UNHEARD_REMEMBERS 15    /* an unheard server that was replaced waits a lease time after its partner's silence */
#if defined(WITHOUT) && !WITHOUT
#error WITHOUT names no rule
#endif
#ifndef WITHOUT
#define WITHOUT 0
#endif
#define RULE(name) (WITHOUT != name)
#define NEEDS(name, condition) (WITHOUT == name || (condition))

#define LEAD 1 /* ticks */
#define LEASE 2
#if FAULT
#define FIRST_TIME LEASE
#else
#define FIRST_TIME LEAD
#endif

typedef Server {
    bit runs;
    byte lease_time = FIRST_TIME; /* until the operator raises it to LEASE */
    byte generation;
    bit allocator;
    byte client; /* 0 while the address is free */
    byte remaining;
    bit is_pending; /* the partner has not stored the binding */
    bit is_private; /* the partner cannot have the binding; stored */
    bit has_expired; /* the binding was over at the last synchronisation, and is kept for its client */
    bit is_late; /* the binding began after the partner was declared down */
    bit has_bound; /* any address, since the last synchronisation */
    bit is_unconfirmed;
    bit has_handed_over;
    bit is_reserved; /* for client 2 */
    bit partner_stopped;
    bit partner_down;
    bit missed_partner; /* its stopped partner has run while this server was off, or has been heard */
    byte missed_in; /* ticks until the leases are over that a partner has granted without hearing this server */
    byte takeover_in; /* ticks until a partner that is down can have no unknown lease */
    byte ending_in; /* ticks until its renewals are over */
}

Server server[2];
byte known_lease_time = FIRST_TIME; /* at the last synchronisation; every server waits at least this long */
bit is_reservation_known; /* at the last synchronisation */
bit is_linked = 1; /* the client link carries beacons */
bit is_one_way; /* but none to server 0 */

/* The ground truth, since the last synchronisation. A run is excused once a server that is declared down has run
 * unheard, and its partner has outwaited it or has believed a client. So is a run in which such a server declares that
 * partner down too, and ends a kept binding. A partition alone excuses nothing.
 * The last excuse: a free address that a stopped server has kept is leased under a reservation which it has missed. */
byte holder, holder_remaining;
bit was_told, has_survived; /* server 1 has heard all that server 0 did alone; it has then run while server 0 was off */
bit is_revived; /* a start has prolonged server 1's lease, which only a probe can then show to be stale */
bit granter, was_wrong[2], is_overdue[2], ran_unheard[2], is_excused;

byte k, top;
#define STEP d_step { !is_excused &&
#define END ; exchange_beacons(); k = 0; top = 0 }

#define larger(a, b) (a > b -> a : b)
#define less(a) (a - (a > 0))
#define own server[i]
#define other server[1 - i]
#define both_run (server[0].runs && server[1].runs)
#define both_allocate (server[0].allocator == 0 && server[1].allocator == 1)
#define can_hear(n) (both_run && is_linked && !(is_one_way && n == 0))
#define hears can_hear(i)
#define can_synchronise (both_run && !is_one_way)
#define serves (own.runs && NEEDS(UNHEARD_YIELDS, !(hears && is_one_way && other.partner_down)))
#define rank(n) (server[n].partner_down -> 2 + server[n].has_bound : server[n].partner_stopped)
#define is_outranked(n) (rank(1 - n) > rank(n) || rank(1 - n) == rank(n) && (rank(n) == 3 || rank(n) == 2 && n == 0))
#define is_survivor(n) (n == 1 && was_told && !is_revived && server[1].runs && !server[0].runs)
#define allocates (serves && !is_demoted && !own.missed_in)
#define is_demoted (RULE(BEACON_DEMOTES) && hears && is_outranked(i))
#define is_unlimited (own.partner_stopped || own.partner_down && NEEDS(FULL_AFTER_LEAD, !own.takeover_in))
#define is_own_grant (holder == own.client && granter == i)
#define believes (NEEDS(BELIEF_NEEDS_DOWN, own.partner_down) && !hears)
#define ends_alone (own.partner_down && (own.is_late || !own.ending_in || own.has_expired && !own.takeover_in) \
    || own.is_private && own.allocator == i \
    || own.partner_stopped && !RULE(OLD_LEASES_WAIT))

inline exchange_beacons() {
    if
    :: FAULT == 3 && can_hear(1) && is_one_way && rank(0) >= 2 ->
        was_told = 1;
        server[1].missed_in = (RULE(UNHEARD_REMEMBERS) -> known_lease_time : 0)
    :: else -> was_told = was_told && !server[0].runs
    fi;
    has_survived = has_survived || is_survivor(1);
    was_wrong[0] = was_wrong[0] || has_survived && server[0].runs;
    for (k : 0 .. 1) {
        was_wrong[k] = was_wrong[k] || server[k].partner_down && server[1 - k].runs && !is_survivor(1 - k) &&
            (!can_hear(1 - k) || is_one_way && server[1 - k].partner_down);
        server[k].missed_partner = server[k].missed_partner ||
            FAULT == 2 && server[k].partner_stopped && server[1 - k].runs && (!server[k].runs || is_linked);
        ran_unheard[k] = ran_unheard[k] || FAULT == 2 && server[k].has_handed_over && both_run && !is_linked;
        if
        :: can_hear(k) && server[1 - k].partner_down -> /* that partner may have believed any client */
            server[k].is_private = 0;
            server[k].is_late = 0
        :: else
        fi;
        is_overdue[k] = is_overdue[k] ||
            server[k].runs && server[k].partner_down && (!server[k].takeover_in || both_allocate);
        is_excused = is_excused || was_wrong[k] && is_overdue[k];
        if
        :: can_hear(k) && server[k].partner_down && RULE(BEACON_PROTECTS) ->
            server[k].takeover_in = known_lease_time;
            server[k].ending_in = known_lease_time
        :: else
        fi
    }
}

inline grant() {
    assert(holder_remaining == 0 || holder == own.client);
    top = (RULE(KNOWN_LEASE_TIME) -> known_lease_time : own.lease_time);
    top = (own.is_pending && !is_unlimited -> LEAD : top);
    printf("%d grants %d ticks to client %d\n", i, top, own.client);
    holder = own.client;
    own.has_expired = 0;
    granter = i;
    holder_remaining = larger(top, holder_remaining);
    own.remaining = larger(top, own.remaining)
}

inline set_record(new_client) {
    own.generation = larger(own.generation, (own.generation < 3 -> own.generation + 1 : 3));
    own.client = new_client;
    own.remaining = 0;
    own.has_expired = 0;
    own.is_pending = new_client > 0;
    own.is_private = new_client > 0;
    own.is_late = new_client > 0 && own.partner_down;
    own.has_bound = own.has_bound || new_client > 0
}

/* A running lease outranks a record without one; otherwise the higher generation wins. */
#define weight(n) (8 * (server[n].remaining > 0) + server[n].generation)
inline synchronise() {
    top = (weight(1) > weight(0) || weight(1) == weight(0) && server[1].client > server[0].client);
    server[top].remaining = larger(server[0].remaining, server[1].remaining);
    known_lease_time = larger(server[0].lease_time, server[1].lease_time);
    is_reservation_known = server[0].is_reserved || server[1].is_reserved;
    for (k : 0 .. 1) {
        server[k].lease_time = known_lease_time;
        server[k].is_reserved = is_reservation_known;
        server[k].allocator = server[top].allocator;
        server[k].client = server[top].client;
        server[k].remaining = server[top].remaining;
        server[k].generation = 0;
        server[k].has_expired = server[top].client && !server[top].remaining;
        server[k].is_pending = server[k].has_expired && RULE(RESUMED_IS_NEW);
        server[k].is_private = server[k].is_private && !RULE(SENDING_ENDS_PRIVACY);
        server[k].is_late = 0; server[k].has_bound = 0;
        server[k].is_unconfirmed = 0; server[k].has_handed_over = 0;
        server[k].partner_stopped = 0; server[k].partner_down = 0;
        server[k].takeover_in = 0; server[k].ending_in = 0;
        server[k].missed_partner = 0; server[k].missed_in = 0; ran_unheard[k] = 0;
        was_wrong[k] = 0; is_overdue[k] = 0
    }
    was_told = 0; has_survived = 0; is_revived = 0
}

proctype steps(bit i) {
end:
    do
    :: STEP allocates && !own.client && own.allocator == i && !own.is_reserved ->
        set_record(1); grant() END
    :: STEP allocates && !own.client && own.allocator == i ->
        set_record(2); grant() END
    :: STEP own.runs && !own.client && own.is_reserved && own.allocator != i &&
            NEEDS(RESERVED_NEEDS_PARTNER, is_reservation_known || own.partner_stopped) ->
        is_excused = own.partner_stopped && !is_reservation_known;
        if :: !is_excused -> set_record(2); grant() :: else fi END
    :: STEP serves && own.client && !(own.is_reserved && own.client == 1) && (own.remaining || !own.missed_in) &&
            (!is_demoted || is_own_grant || !RULE(DEMOTED_RENEWS_OWN)) ->
        grant() END
    :: STEP own.runs && !own.client && own.allocator != i && !own.is_reserved && holder && believes ->
        printf("%d believes a rebinding client\n", i);
        is_overdue[i] = is_overdue[i] || own.partner_down;
        set_record(holder); grant() END
    :: STEP own.runs && own.client && !own.remaining && ends_alone ->
        printf("%d ends the binding alone\n", i);
        is_excused = own.has_expired && was_wrong[1 - i];
        set_record(0) END
    :: STEP own.runs && !own.client && own.allocator != i && own.partner_down && !own.takeover_in ->
        printf("%d takes over\n", i);
        own.allocator = i;
        own.generation = 4 END
    :: STEP FAULT != 2 && own.runs && !own.partner_down && !hears ->
        printf("%d declares its partner down\n", i);
        own.partner_down = 1;
        own.partner_stopped = 0;
        own.takeover_in = (own.is_unconfirmed && RULE(ABSENT_WAITS_LEASE) -> known_lease_time : LEAD);
        own.ending_in = known_lease_time END
    :: STEP !RESERVES && own.runs && own.lease_time < LEASE ->
        printf("%d gets a longer lease time\n", i);
        own.lease_time = LEASE END
    :: STEP RESERVES && own.runs && !own.is_reserved ->
        printf("%d reserves the address\n", i);
        own.is_reserved = 1 END
    :: STEP can_synchronise ->
        printf("%d stops cleanly\n", i);
        synchronise();
        own.runs = 0; own.has_handed_over = 1; own.is_unconfirmed = 1;
        other.partner_stopped = 1 END
    :: STEP can_synchronise ->
        printf("%d passes the address on, if it is free\n", i);
        synchronise();
        if :: !own.client -> own.allocator = 1 - i; other.allocator = 1 - i :: else fi END
    :: STEP FAULT == 2 && !own.runs && other.runs && other.partner_stopped &&
            NEEDS(BEACON_ENDS_HANDOVER, !other.missed_partner) ->
        printf("%d returns with an empty disk, and waits for nothing\n", i);
        is_excused = ran_unheard[i];
        own.runs = 1; own.client = other.client; own.remaining = other.remaining;
        own.allocator = other.allocator; own.generation = other.generation;
        synchronise() END
    :: STEP FAULT == 2 && !own.runs && NEEDS(FORGETFUL_YIELDS, !(other.runs && is_linked)) ->
        printf("%d returns with an empty disk, and allocates after its wait\n", i);
        if :: other.runs && is_linked -> set_record(2); grant() :: else fi;
        is_excused = 1 END
    :: STEP own.runs ->
        printf("%d crashes\n", i);
        own.runs = 0 END
    :: STEP !own.runs ->
        printf("%d starts\n", i);
        own.runs = 1;
        own.has_expired = 0;
        own.is_late = 0;
        own.has_bound = 1;
        is_revived = is_revived || FAULT == 3 && i == 1 && own.client;
        own.remaining = (own.client -> own.lease_time : 0) /* the worst that slack or a clock that is behind can do */
        END
    od
}

init {
    atomic {
        server[0].runs = 1;
        server[1].runs = 1;
        run steps(0);
        run steps(1)
    }
end:
    do
    :: STEP can_synchronise ->
        printf("both synchronise, and keep a binding that is over\n");
        synchronise() END
    :: STEP can_synchronise && !server[0].remaining && !server[1].remaining ->
        printf("both synchronise, and end a binding that is over\n");
        synchronise();
        for (k : 0 .. 1) { server[k].client = 0; server[k].is_pending = 0; server[k].has_expired = 0 } END
    :: STEP FAULT != 3 ->
        printf("the client link fails or returns\n");
        is_linked = !is_linked END
    :: STEP (FAULT == 1 || FAULT == 3 && !is_one_way && !is_revived && both_run && !rank(0) && !rank(1)) ->
        printf("the loss of frames to server 0 begins or ends\n");
        is_one_way = !is_one_way END
    :: STEP true ->
        printf("tick\n");
        for (k : 0 .. 1) {
            server[k].remaining = less(server[k].remaining);
            server[k].takeover_in = less(server[k].takeover_in);
            server[k].missed_in = less(server[k].missed_in);
            server[k].ending_in = less(server[k].ending_in);
            server[k].is_unconfirmed = server[k].is_unconfirmed || !server[k].runs /* off for a lead time */
        }
        holder_remaining = less(holder_remaining);
        holder = (holder_remaining -> holder : 0) END
    od
}

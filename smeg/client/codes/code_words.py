"""Lists the words of short codes like `7-amber-fox`: 256 for each of the two positions.

No two words for the same position differ by a single letter. So a typing error is noticed before the code is tried.
"""

_FIRST = """
able alpine amber ample ancient arctic ashen autumn azure bamboo bitter black blazing blond blue bold brass brave
breezy bronze brown bubbly busy candid canvas careful cedar cheery chilly chrome classic clean clever cloudy coastal
comic cool copper coral cotton creamy crimson crisp crystal curious curly dainty daring dawn deep denim desert dotted
double dusty early ebony edgy elastic elder electric elegant emerald evening exact fair famous fancy fast festive
fierce fine firm flat fleet floral fluffy flying forest formal fragrant free fresh fuzzy gallant gentle giant giddy
gifted ginger glad glass gleaming golden good graceful grand granite grassy great grey handy happy harvest hazel hearty
helpful hidden hollow homely honest icy indigo inner ivory jade jolly jovial juicy jumbo junior keen khaki kind lasting
lavender lazy leafy lemon level light lilac lime linen lively local lofty lone loud lucid lucky lunar magenta magic
maple marble maroon merry mighty mild minty modern modest mossy narrow native navy neat nimble noble northern novel
oaken olive open orange orderly organic oval paper parallel patient peach peppy pink placid plain plum polar polite
pretty prime proud pure purple quick quiet radiant rapid rare ready regal robust round ruby rustic saffron salty
scarlet secret serene shiny short silent silk simple sleek sleepy slim smooth snowy snug social soft solid sonic spicy
spiral square stable steel stellar still stormy strong sturdy sunny super sweet swift tall tame tawny tender thankful
tidy timber topaz tranquil tropical twin ultra urban useful valiant velvet vibrant violet warm western whole wide witty
wooden young zesty
"""
_SECOND = """
acorn alpaca anchor ant antelope apricot arrow atlas badger bagel banjo barley barn bat beach beacon bear beaver bee
beetle bell bison bonfire book bottle boulder bridge broom bucket buffalo bugle bus button cabin camel canal candle
canoe canyon carrot castle catfish cave chalk cherry chestnut chicken cicada clam clock clover coconut comet condor
cookie cow crab crane cricket crocus cuckoo cushion daisy deer diamond dingo dolphin donkey door dove dragon drum duck
dune eagle easel eel elk emu engine falcon fern ferret ferry fiddle fig finch fjord flag flamingo flute fox frog galaxy
garden garlic gazelle gecko geyser glacier glove goat goose gopher grape grouse guitar gull hammer hamster harp hawk
hedgehog helmet heron hippo honey horse hyena ibex igloo iguana iris island jackal jaguar jasmine jay jigsaw kangaroo
kettle kitten kiwi koala ladder lake lark lemur lettuce lily lion lizard llama lobster lotus lynx magnet magpie mammoth
mango marmot melon mole moon moth mountain mouse muffin narwhal needle nest nutmeg oasis octopus onion opera orbit
orchid osprey ostrich otter owl oyster paddle panda panther papaya pebble pelican pencil penguin pepper piano pigeon
pillow pine pirate planet pony poppy potato prairie pumpkin python quail quokka rabbit raccoon radish rainbow raven
reef reindeer river robin rocket rose sailor salmon sardine school seal shark sheep shell ship shrimp skunk snake
spider spoon squid squirrel starfish stork swallow swan tapir teapot temple tiger toad tomato tortoise toucan tractor
train trout trumpet tulip tuna turkey turnip turtle umbrella valley violin volcano vulture wagon walnut walrus window
wombat yak zebra
"""

FIRST = tuple(_FIRST.split())
SECOND = tuple(_SECOND.split())
